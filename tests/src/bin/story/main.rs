//! Demonstrates six common webhook mistakes. Each scenario runs with a naive and a correct implementation, and the
//! results are printed next to reference results. Exits with 0 if every outcome matches the reference, and with 1
//! otherwise.
//!
//! The output is Markdown, and `docs/guides/story.md` is the output of one run. Every module except `naive`, `stage`
//! and `table` is one scenario.

mod late_replica;
mod naive;
mod order;
mod poison;
mod slow_handler;
mod spellings;
mod stage;
mod table;
mod two_handlers;

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use hookgate_tests::wait::{Failure, within};
use stage::Environment;
use table::Table;

/// The timeout for the whole run. It also ends a request to a program that hangs.
const RUN_TIMEOUT: Duration = Duration::from_mins(4);

const INTRODUCTION: &str = "# Six webhook mistakes

This is the output of `make story`, which runs naive and correct solutions to six common webhook problems.
It uses development builds of the real gateway, queue and worker, and a real PostgreSQL server. Handlers sleep to
simulate work.

The reference results come from the same scenarios, run with Node 24, Express 5 and PostgreSQL 17 on another machine.
Each outcome must match the reference. Details in parentheses depend on the machine or the program and are not compared.";

// Use one thread, like the reference implementation, so that timers that expire together fire in order.
#[tokio::main(flavor = "current_thread")]
#[allow(clippy::print_stderr, reason = "a program for people")]
async fn main() -> ExitCode {
    let Err(error) = run().await else {
        return ExitCode::SUCCESS;
    };
    eprintln!("\nFAILED: {error}");
    ExitCode::FAILURE
}

/// Runs all scenarios in a temporary directory, which is kept if the run fails.
async fn run() -> Result<(), Failure> {
    let directory = tempfile::tempdir()?;
    let scenarios = Box::pin(run_scenarios(directory.path()));
    // Handle Ctrl-C so that PostgreSQL shuts down cleanly and leaves no shared memory behind.
    let reported = tokio::select! {
        reported = within(RUN_TIMEOUT, "the end of the story", scenarios) => reported,
        _ = tokio::signal::ctrl_c() => return Err("interrupted".into()),
    };
    reported.map_err(|error| {
        let kept_directory = directory.keep();
        format!(
            "{error}\nhint: logs and data are in {}",
            kept_directory.display()
        )
        .into()
    })
}

async fn run_scenarios(directory: &Path) -> Result<(), Failure> {
    let started = Instant::now();
    let mut table = Table::default();
    print_line(INTRODUCTION);
    let environment = Environment::new(directory)?;
    print_line(&table.add(
        &slow_handler::ROW,
        slow_handler::run_scenario(&environment).await?,
    ));
    print_line(&table.add(
        &two_handlers::ROW,
        two_handlers::run_scenario(&environment).await?,
    ));
    print_line(&table.add(&order::ROW, order::run_scenario(&environment).await?));
    print_line(&table.add(
        &spellings::ROW,
        spellings::run_scenario(&environment).await?,
    ));
    print_line(&table.add(&poison::ROW, poison::run_scenario(&environment).await?));
    print_line(&table.add(&late_replica::ROW, late_replica::run_scenario().await?));

    let sql = environment.postgres.database().await?;
    let version = sql.query("SELECT split_part(version(), ' ', 2)").await;
    print_line(&format!(
        "\n{}. This run took {} s, with PostgreSQL {version} on {} cores.",
        table.close()?,
        started.elapsed().as_secs(),
        std::thread::available_parallelism()?
    ));
    Ok(())
}

#[allow(clippy::print_stdout, reason = "a program for people")]
fn print_line(text: &str) {
    println!("{text}");
}

#[cfg(test)]
mod tests {
    use table::{Row, outcome};

    use super::*;

    /// Removes the parts of the output that vary between runs: the measurements in the last column, and the padding.
    fn strip_varying_output(text: &str) -> String {
        let line = |line: &str| match line.split('|').map(str::trim).collect::<Vec<_>>()[..] {
            [_, approach, reference, found, _] => {
                format!("{approach}|{reference}|{}\n", outcome(found))
            }
            _ => format!("{line}\n"),
        };
        text.lines().map(line).collect::<String>().replace('-', "")
    }

    fn add_reference_row<const N: usize>(table: &mut Table, row: &Row<N>) -> String {
        table.add(
            row,
            row.approaches.map(|(_, reference)| reference.to_owned()),
        )
    }

    #[test]
    fn the_documented_story_output_matches_a_passing_run() {
        let mut table = Table::default();
        let parts = [
            INTRODUCTION.to_owned(),
            add_reference_row(&mut table, &slow_handler::ROW),
            add_reference_row(&mut table, &two_handlers::ROW),
            add_reference_row(&mut table, &order::ROW),
            add_reference_row(&mut table, &spellings::ROW),
            add_reference_row(&mut table, &poison::ROW),
            add_reference_row(&mut table, &late_replica::ROW),
            format!("\n{}.", table.close().unwrap()),
        ];
        let manual = include_str!("../../../../docs/guides/story.md");
        let (manual, _) = manual.split_once(" This run took").unwrap_or_default();
        let hint = "hint: `make story UPDATE=1` regenerates docs/guides/story.md";
        assert_eq!(
            strip_varying_output(manual),
            strip_varying_output(&parts.join("\n")),
            "{hint}"
        );
    }
}
