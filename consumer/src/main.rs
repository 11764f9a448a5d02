//! The `hookgate-worker` executable. It parses the arguments, starts logging, runs the command and returns the exit
//! code. No other module exits the process.

use std::process::ExitCode;

use clap::Parser;
use hookgate_delivery::failpoint;
use hookgate_worker::cli::Cli;
use mimalloc::MiMalloc;

/// The same allocator as in the gateway. Programs that use the library choose their own.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    failpoint::setup();
    let cli = Cli::parse();
    cli.start_log();
    ExitCode::from(cli.run(&mut std::io::stdout(), &mut std::io::stderr()))
}
