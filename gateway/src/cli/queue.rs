//! `hookgate queue`: creates access keys for consumers of the embedded queue.
//!
//! Standard output is meant to be evaluated by a shell, and messages for the user go to standard error. The command
//! never overwrites a key or edits the configuration.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use hookgate_config::starter::store_secret;
use hookgate_config_file::Settings;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::listen::key_id;
use hookgate_config_file::secret::SecretRef;
use hookgate_config_file::settings::DEFAULT_QUEUE_LISTEN;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_listeners::sqs::access_secret::new_secret;
use hookgate_listeners::sqs::queue_url;
use hookgate_net::address::connectable;

use super::command_error::exit_code;
use super::{ConfigFile, EXIT_CONFIG, EXIT_OK, help, report_result};

/// The subcommands of `queue`.
#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// Manage the access keys with which consumers sign their requests
    #[command(subcommand, after_help = help::QUEUE)]
    Keys(KeysCommand),
}

/// The subcommands of `queue keys`.
#[derive(Debug, Subcommand)]
pub enum KeysCommand {
    /// Create an access key, and print shell commands that point an AWS SDK or the AWS CLI at the queue
    #[command(after_help = help::QUEUE)]
    New {
        /// The key's id [default: the first configured key that has no secret yet, else a new one]
        #[arg(value_parser = key_id)]
        id: Option<String>,
        /// The configuration
        #[command(flatten)]
        file: ConfigFile,
    },
}

#[derive(Debug, thiserror::Error)]
enum KeysError {
    #[error(
        "the key `{0}` already has a secret, in {1}\nhint: choose another id, or remove that secret first"
    )]
    Exists(String, SecretRef),
    #[error("cannot write {}: {_1}\nhint: its directory must exist and be writable", _0.display())]
    File(PathBuf, io::Error),
    #[error("the system's random number generator failed")]
    Random,
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Runs a `queue` subcommand and returns its exit code.
pub(super) fn run(command: &QueueCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let QueueCommand::Keys(KeysCommand::New { id, file }) = command;
    // Tolerate errors in the configuration, because having no access key yet is one of them.
    let settings = match hookgate_config_file::read(
        &file.config,
        &AwsEnvironment::with_config_text(&file.config),
    ) {
        Ok(loaded) => loaded.settings,
        Err(problems) => return exit_code(Err(problems.into()), err),
    };
    if settings.backend.queue_directory().is_none() {
        let _ = writeln!(
            err,
            "error: only the embedded queue has access keys\nhint: consumers of SQS or PostgreSQL use the credentials of that service"
        );
        return EXIT_CONFIG;
    }
    let result = new_key(id.as_deref(), &file.config, &settings, out, err);
    report_result(result.map(|()| EXIT_OK), err)
}

fn new_key(
    id: Option<&str>,
    config: &Path,
    settings: &Settings,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), KeysError> {
    let listener = settings.consumers.as_ref();
    let no_keys = BTreeMap::new();
    let configured_keys = listener.map_or(&no_keys, |listener| &listener.access_keys);
    let reference_for = |id: &str| {
        let default_key_file = || {
            SecretRef::File(hookgate_config_file::directory_of(config).join(format!("{id}.key")))
        };
        configured_keys
            .get(id)
            .cloned()
            .unwrap_or_else(default_key_file)
    };
    let aws_environment = AwsEnvironment::with_secrets(settings, settings.access_keys());
    let id = id.map(str::to_owned).or_else(|| {
        let configured_ids = configured_keys.keys().filter_map(|id| key_id(id).ok());
        let mut ids = configured_ids.chain((1..u32::MAX).map(|n| format!("consumer-{n}")));
        ids.find(|id| !secret_exists(&reference_for(id), &aws_environment))
    });
    let id = id.unwrap_or_default();
    let reference = reference_for(&id);
    if secret_exists(&reference, &aws_environment) {
        return Err(KeysError::Exists(id, reference));
    }
    let secret = new_secret().ok_or(KeysError::Random)?;
    match &reference {
        SecretRef::File(path) => {
            store_secret(path, &secret).map_err(|error| KeysError::File(path.clone(), error))?;
            writeln!(err, "# The secret of `{id}` is in {}.", path.display())?;
        }
        SecretRef::Env(name) => writeln!(
            err,
            "# The secret was not stored. Start the gateway with {name}=$AWS_SECRET_ACCESS_KEY."
        )?,
        SecretRef::Aws(_) | SecretRef::Stored(_) => writeln!(
            err,
            "# The secret was not stored. Store the value of $AWS_SECRET_ACCESS_KEY in {reference}."
        )?,
    }
    if !configured_keys.contains_key(&id) {
        let restart_note = if listener.is_some() {
            ""
        } else {
            ", and restart the gateway"
        };
        let config = config.display();
        writeln!(
            err,
            "# Add this under [queue.listen] in {config}{restart_note}:\n#   access_keys.{id} = \"file:{id}.key\""
        )?;
    }
    if listener.is_some_and(|listener| listener.listen.port() == 0) {
        writeln!(
            err,
            "# Replace port 0 with the one that `hookgate serve` prints."
        )?;
    }
    Ok(print_env_exports(&id, &secret, settings, out)?)
}

fn secret_exists(reference: &SecretRef, aws_environment: &AwsEnvironment) -> bool {
    match reference {
        SecretRef::File(path) => path.exists(),
        SecretRef::Env(_) | SecretRef::Aws(_) | SecretRef::Stored(_) => {
            reference.read(aws_environment).is_ok()
        }
    }
}

/// Prints a consumer's environment variables. Any region is accepted. The region is set twice because boto3 reads a
/// different variable than the other SDKs.
fn print_env_exports(
    id: &str,
    secret: &str,
    settings: &Settings,
    out: &mut dyn Write,
) -> io::Result<()> {
    let endpoint = match &settings.consumers {
        Some(listener) if listener.is_tls => {
            format!("https://{}", connectable(listener.listen))
        }
        Some(listener) => format!("http://{}", connectable(listener.listen)),
        None => format!("http://{DEFAULT_QUEUE_LISTEN}"),
    };
    for (name, value) in [
        ("AWS_ACCESS_KEY_ID", id),
        ("AWS_SECRET_ACCESS_KEY", secret),
        ("AWS_REGION", "us-east-1"),
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_ENDPOINT_URL_SQS", &endpoint),
        ("QUEUE_URL", &queue_url(&endpoint, QueueId::Events)),
    ] {
        writeln!(out, "export {name}={value}")?;
    }
    // A session token left over from an AWS login would be sent with each request, and the queue would reject it.
    writeln!(out, "unset AWS_SESSION_TOKEN")
}
