//! `hookgate serve`: runs the gateway and the worker, and prints its listen addresses or the reason why it failed.

use std::io::Write;

use hookgate_config_file::Role;
use hookgate_service::{Service, ServiceError};

use super::{ConfigFile, EXIT_CONFIG, EXIT_FAILED, EXIT_OK};
use crate::cli::ready::announce_ready;

/// The arguments of `serve`.
#[derive(Debug, clap::Args)]
pub struct ServeCommand {
    #[command(flatten)]
    file: ConfigFile,
    /// The part of the configuration to run
    #[arg(long, value_enum, default_value_t)]
    role: Role,
}

/// Runs the gateway until a signal stops it, and returns the exit code.
pub(super) fn run(serve: &ServeCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let serve_result = Service::start_role(&serve.file.config, serve.role).and_then(|service| {
        service.serve(|at| {
            let scheme = if at.is_tls { "https" } else { "http" };
            let queue = at
                .queue
                .as_ref()
                .map_or_else(String::new, |url| format!(" queue {url}"));
            let deliveries = match serve.role {
                Role::All | Role::Gateway => format!("deliveries {scheme}://{} ", at.ingress),
                Role::Worker => String::new(),
            };
            let api = at
                .api
                .as_ref()
                .map_or_else(String::new, |url| format!(" api {url}"));
            let addresses = format!("{deliveries}admin http://{}{queue}{api}", at.admin);
            announce_ready(&addresses, out);
        })
    });
    let (code, message) = match serve_result {
        Ok(()) => return EXIT_OK,
        Err(ServiceError::Configuration(problems)) => (EXIT_CONFIG, problems.to_string()),
        Err(ServiceError::Failed(reason)) => (EXIT_FAILED, format!("error: {reason}")),
        Err(hurried @ ServiceError::ForcedShutdown) => (EXIT_FAILED, hurried.to_string()),
    };
    let _ = writeln!(err, "{message}");
    code
}
