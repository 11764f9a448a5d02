//! `hookgate init`: creates a commented configuration file with one source, and new secrets in the same directory.

mod template;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hookgate_config::problem::nearest_name_hint;
use hookgate_config::starter::{self, FileOutcome};
use hookgate_config_file::Severity;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::sources::{must_be_set, needs_repeat};
use hookgate_listeners::sqs::access_secret::new_secret;
use hookgate_message::Name;
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_providers::registry::Registry;
use template::{DATABASE_FILE, Template};
use zeroize::Zeroizing;

use super::report_result;

/// The advice for a source whose events have no id.
pub(super) const REPEAT_HINT: &str = "add `--repeat deliver` if equal deliveries can be separate events, or `--repeat duplicate` if they are always retries";

/// The arguments of `init`.
#[derive(Debug, clap::Args)]
pub struct InitCommand {
    /// The provider whose webhooks to receive; `hookgate providers` lists them
    #[arg(long, value_name = "NAME", default_value = "github")]
    provider: String,
    /// Your application's URL, to which `hookgate serve` posts the events [default: none; the events stay in the queue
    /// for an SQS client]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// Keep everything in this PostgreSQL database, so that several machines can share it. Takes a `postgres://` URL,
    /// or `env:NAME` [default: none; everything is in local files]
    #[arg(long, value_name = "URL")]
    database: Option<String>,
    /// The name of the first tenant, which is part of the webhook's URL
    #[arg(long, value_name = "NAME", default_value = "acme", value_parser = parse_name)]
    tenant: Name,
    /// The URL that you give the provider. Needed if the provider signs it
    #[arg(long, value_name = "URL")]
    public_url: Option<String>,
    /// Set an option of the provider's plugin
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option)]
    options: Vec<(String, String)>,
    /// Whether equal deliveries are separate events or retries. Needed for a generic plugin without the option `id`
    #[arg(long, value_name = "POLICY", value_parser = ["deliver", "duplicate"])]
    repeat: Option<String>,
    /// The configuration file to write
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
}

fn parse_name(text: &str) -> Result<Name, &'static str> {
    Name::new(text).ok_or(
        "use at most 63 lower-case letters, digits and hyphens, and do not start with a hyphen",
    )
}

fn option(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text
        .split_once('=')
        .ok_or("the option has no `=` between its name and value")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

/// Writes the files and prints what to do next.
pub(super) fn run(init: &InitCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = init.manifest().and_then(|manifest| {
        let template = Template {
            init,
            manifest: &manifest,
        };
        let files = write(&template)?;
        print(&template, &files, out).map_err(|error| format!("cannot write the output: {error}"))
    });
    report_result(result.map(|()| super::EXIT_OK), err)
}

impl InitCommand {
    /// Returns the provider's manifest, if the arguments have everything that it requires.
    fn manifest(&self) -> Result<Manifest, String> {
        let registry = Registry::default();
        let provider_name = self.provider.trim().to_ascii_lowercase();
        let Some(manifest) = registry.manifest(&provider_name) else {
            let manifests = registry.manifests();
            let hint = Some(nearest_name_hint(
                &provider_name,
                "providers",
                manifests.iter().map(|manifest| manifest.name.as_str()),
            ));
            let hint = hint.filter(|hint| hint.starts_with("did you mean"));
            let hint = hint.as_deref().unwrap_or("`hookgate providers` lists them");
            return Err(format!(
                "there is no built-in provider {provider_name:?}\nhint: {hint}"
            ));
        };
        let known_names = || manifest.options.iter().map(|option| option.name.as_str());
        if let Some((name, _)) = self
            .options
            .iter()
            .find(|(name, _)| !known_names().any(|known| known == name))
        {
            let hint = format!("`hookgate plugin inspect {provider_name}` lists its options");
            return Err(format!(
                "the provider `{provider_name}` has no option {name:?}\nhint: {hint}"
            ));
        }
        let given = |name: &str| {
            let (_, value) = self.options.iter().find(|(key, _)| key == name)?;
            Some(value.as_str()).filter(|value| !value.trim().is_empty())
        };
        let missing_options = (manifest.options.iter())
            .filter(|option| must_be_set(option) && given(&option.name).is_none());
        let mut hints: Vec<_> = missing_options
            .map(|option| {
                format!(
                    "add `--option {}=VALUE`. {}",
                    option.name, option.description
                )
            })
            .collect();
        if needs_repeat(&manifest, given("id")) && self.repeat.is_none() {
            hints.push(format!(
                "add `--option id=json:/POINTER` if events have an id. Otherwise {REPEAT_HINT}"
            ));
        }
        if manifest.needs_public_url && self.public_url.is_none() {
            hints.push(format!("add `--public-url https://HOST/in/{}/{provider_name}`, because the provider signs that URL", self.tenant));
        }
        if hints.is_empty() {
            Ok(manifest)
        } else {
            Err(format!(
                "the provider `{provider_name}` needs more settings\nhint: {}",
                hints.join("\nhint: ")
            ))
        }
    }
}

/// An environment whose only file is a configuration that has not been written yet.
struct Draft<'a>(&'a str);

impl Environment for Draft<'_> {
    fn variable(&self, _: &str) -> Option<Vec<u8>> {
        None
    }

    fn file(&self, _: &Path) -> io::Result<Vec<u8>> {
        Ok(self.0.into())
    }
}

fn write(template: &Template<'_>) -> Result<Vec<FileOutcome>, String> {
    let text = template.text();
    // Only the arguments can make the text invalid, so the errors are reported without its line numbers.
    if let Err(problems) = hookgate_config_file::load(Path::new("draft"), &Draft(&text)) {
        let errors = problems
            .iter()
            .filter(|problem| problem.severity == Severity::Error)
            .map(|problem| {
                let keys = problem.path.keys();
                let flag = match keys.last().map(String::as_str) {
                    _ if keys.first().is_some_and(|table| table == "databases") => "--database",
                    Some("url") => "--to",
                    Some("public_url") => "--public-url",
                    _ => "--option",
                };
                let hint = problem
                    .hint
                    .as_ref()
                    .map_or_else(String::new, |hint| format!("\nhint: {hint}"));
                format!("{flag}: {}{hint}", problem.what)
            });
        return Err(errors.collect::<Vec<_>>().join("\n"));
    }
    let shared_secrets = template
        .secrets()
        .filter(|(secret, _)| secret.kind != SecretKind::PublicKey);
    let extra_secret = match (&template.init.to, &template.init.database) {
        (Some(_), _) => Some(("app.key", "whsec_")),
        (None, None) => Some(("worker.key", "")),
        (None, Some(_)) => None,
    };
    let mut secrets = Vec::new();
    for (file, prefix) in shared_secrets.map(|(_, file)| (file, "")).chain(
        extra_secret
            .into_iter()
            .chain([("admin.key", "hgt_"), ("encryption.key", "")])
            .map(|(file, prefix)| (file.to_owned(), prefix)),
    ) {
        // Hexadecimal digits are valid in every encoding of a secret.
        let random = new_secret().ok_or("the system's random number generator failed")?;
        secrets.push((file, Zeroizing::new([prefix, &random].concat())));
    }
    if let Some(url) = template.secret_database_url() {
        let file = template.init.config.with_file_name(DATABASE_FILE);
        let existing_url = std::fs::read_to_string(&file).map(Zeroizing::new);
        if existing_url.is_ok_and(|existing_url| existing_url.trim() != url) {
            let file = file.display();
            return Err(format!(
                "{file} already has another URL\nhint: remove that file, or use another directory"
            ));
        }
        secrets.push((DATABASE_FILE.to_owned(), Zeroizing::new(url.to_owned())));
    }
    let secrets: Vec<_> = secrets
        .iter()
        .map(|(file, secret)| (file.as_str(), secret.as_str()))
        .collect();
    starter::write(&template.init.config, &text, &secrets)
}

fn print(template: &Template<'_>, files: &[FileOutcome], out: &mut dyn Write) -> io::Result<()> {
    let init = template.init;
    let provider = &template.manifest.name;
    for file in files {
        writeln!(out, "{file}")?;
    }
    let source = format!("{}/{provider}", init.tenant);
    let url = init
        .public_url
        .clone()
        .unwrap_or_else(|| format!("https://YOUR-HOST/in/{source}"));
    writeln!(
        out,
        "\nGive {provider} this URL, which must lead to http://127.0.0.1:8080/in/{source}:\n  {url}"
    )?;
    for (secret, file) in template.secrets() {
        let file = init.config.with_file_name(file);
        let file = file.display();
        let description = &secret.description;
        match secret.kind {
            SecretKind::PublicKey => writeln!(
                out,
                "Save its public key in {file}. Until then, deliveries get 503."
            )?,
            SecretKind::Mac | SecretKind::Token => writeln!(
                out,
                "Put its secret in {file}, or give {provider} the random secret that is there now."
            )?,
        }
        if !description.is_empty() {
            writeln!(out, "  {description}")?;
        }
    }
    let token = init.config.with_file_name("admin.key");
    writeln!(
        out,
        "\nThe console is at http://127.0.0.1:8082 and the management API at /api/v1 there. The admin token is in {}.",
        token.display()
    )?;
    print_next_steps(template, &source, out)
}

fn print_next_steps(template: &Template<'_>, source: &str, out: &mut dyn Write) -> io::Result<()> {
    let init = template.init;
    let config_note = if init.config == Path::new("hookgate.toml") {
        ""
    } else {
        " (pass the same `--config` to each command)"
    };
    let send = format!("hookgate send {source}");
    let can_send = template
        .secrets()
        .any(|(secret, _)| secret.kind != SecretKind::PublicKey);
    let steps = match init.to {
        None if init.database.is_some() => [
            (
                "hookgate serve &",
                "receives webhooks, which are parked until the file has a destination and a route",
            ),
            ("hookgate status", "shows what was received"),
        ],
        Some(_) => [
            (
                "hookgate serve &",
                "receives webhooks and posts them to your application",
            ),
            ("hookgate status", "shows what was received and delivered"),
        ],
        None => [
            ("hookgate serve &", "receives webhooks and queues them"),
            ("hookgate events list", "shows the events in the queue"),
        ],
    };
    let test = if can_send {
        (send.as_str(), "sends a signed test event")
    } else {
        ("hookgate check", "reports what is still missing")
    };
    writeln!(out, "\nNext{config_note}:")?;
    let migrate = init
        .database
        .as_ref()
        .map(|_| ("hookgate migrate", "creates the tables"));
    for (command, explanation) in migrate.into_iter().chain([steps[0], test, steps[1]]) {
        writeln!(
            out,
            "  {command:<width$}   {explanation}",
            width = test.0.len().max(20)
        )?;
    }
    Ok(())
}
