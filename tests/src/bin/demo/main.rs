//! An end-to-end demo that follows signed webhooks through a real `hookgate serve` process to an application, and kills
//! the process twice along the way. Exits with 0 if every guarantee held, and with 1 otherwise.
//!
//! The arguments name the plugins whose published example signatures the demo sends.

mod delivery;
mod effects;
mod ingress;
mod report;
mod restart;
mod site;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use hookgate_tests::wait::{Failure, STEP_TIMEOUT, until, within};
use report::{Report, print_line};

/// The timeout for the whole run. It also ends a request to a program that hangs.
const RUN_TIMEOUT: Duration = Duration::from_mins(5);

// Use one thread, so that the providers cannot finish while the task that kills the gateway is waiting for a core.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run().await {
        Ok(line) => {
            print_line(&format!("\nOK: {line}"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_line(&format!("\nFAILED: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Runs the demo in a temporary directory, which is kept if the demo fails. Returns the summary line.
async fn run() -> Result<String, Failure> {
    let plugins: Vec<String> = std::env::args().skip(1).collect();
    if plugins.is_empty() {
        return Err("no plugin names were given\nhint: run `make demo`, which passes the names as arguments".into());
    }
    let directory = tempfile::tempdir()?;
    let demo = Box::pin(run_demo(directory.path(), &plugins));
    let demo_result = within(RUN_TIMEOUT, "the end of the demo", demo).await;
    demo_result.map_err(|error| {
        let kept_directory = directory.keep();
        format!(
            "{error}\nhint: logs and data are in {}",
            kept_directory.display()
        )
        .into()
    })
}

async fn run_demo(directory: &Path, plugins: &[String]) -> Result<String, Failure> {
    let mut report = Report::default();
    let published_vectors = site::configure(directory, plugins)?;
    let gateway = site::start(directory).await?;
    print_line(
        "This demo sends webhooks through one Hookgate process to an example shop, all on this machine.\n\
         Hookgate writes each event to its embedded queue on disk before it responds with a 2xx status.",
    );
    ingress::show(&mut report, gateway.ingress, &published_vectors).await?;
    let gateway = restart::show(&mut report, gateway, directory).await?;
    let count = delivery::show(&mut report, gateway, directory).await?;
    report.close(count)
}
