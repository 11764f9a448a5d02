//! Entry point of the `hookgate` program: parses the arguments, sets up logging and runs the command.

use std::io::{self, Write as _};
use std::panic;
use std::process::ExitCode;

use clap::Parser;
use hookgate::cli::{self, Cli, JsonLines};
use hookgate_process::log::LogFormat;
use mimalloc::MiMalloc;

/// In measurements, mimalloc used a fifth less CPU time per delivery than the glibc allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    hookgate_interfaces::failpoint::setup();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return report_usage_error(&error),
    };
    start_log(cli.log_format);
    let mut out = io::stdout();
    let code = match cli.log_format {
        LogFormat::Text => cli::run(cli.command, &mut out, &mut io::stderr()),
        LogFormat::Json => {
            let mut err = JsonLines::new(io::stderr());
            let code = cli::run(cli.command, &mut out, &mut err);
            let _ = err.flush();
            code
        }
    };
    ExitCode::from(code)
}

/// Prints a usage error and returns its exit code. clap also returns `--help` and `--version` as errors, with exit code
/// 0.
fn report_usage_error(error: &clap::Error) -> ExitCode {
    if error.use_stderr() && cli::wants_json(std::env::args_os()) {
        write_json(&error.render().to_string());
    } else {
        let _ = error.print();
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(cli::EXIT_FAILED))
}

fn write_json(text: &str) {
    let mut lines = JsonLines::new(io::stderr());
    let _ = lines
        .write_all(text.as_bytes())
        .and_then(|()| lines.flush());
}

fn start_log(format: LogFormat) {
    if let Some(warning) = format.init() {
        tracing::warn!("{warning}");
    }
    if format == LogFormat::Json {
        // The default panic message would not be JSON.
        panic::set_hook(Box::new(|info| write_json(&format!("error: {info}"))));
    }
}
