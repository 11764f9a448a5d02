//! Prints the list of problems, which the management API and the admin listener have in the same form.

use std::fmt::Write as _;
use std::io::{self, Write};

use hookgate_api::{ListedProblem, ProblemList};
use hookgate_message::escape;

use super::{MAX_ROWS, format_seconds, seconds_since, truncate_error};

/// Describes a problem of an object on one line. Any other problem is printed in full, with its hint.
fn describe(problem: &ListedProblem) -> String {
    let name = problem.object_name();
    let mut text = match &name {
        Some(name) => escape::line(&format!("{name}: {}", problem.message)),
        None => escape::lines(&problem.message),
    };
    let events = problem.events.map(|count| match count {
        1 => "1 event".to_owned(),
        _ => format!("{count} events"),
    });
    let age = (problem.since).map(|since| format!("for {}", format_seconds(seconds_since(since))));
    let facts: Vec<_> = events.into_iter().chain(age).collect();
    if !facts.is_empty() {
        let _ = write!(text, " ({})", facts.join(", "));
    }
    if let Some(error) = &problem.error {
        let _ = write!(text, ": {}", truncate_error(Some(error)));
    }
    if let Some(hint) = problem.hint.as_ref().filter(|_| name.is_none()) {
        let _ = write!(text, "\nhint: {}", escape::lines(hint));
    }
    text
}

/// Prints `troubles`, and then the first problems that do not repeat one of them. Each kind has a line before any has two.
pub(super) fn print(
    troubles: &[String],
    list: &ProblemList,
    out: &mut dyn Write,
) -> io::Result<()> {
    for trouble in troubles {
        writeln!(out, "problem: {}", escape::lines(trouble))?;
    }
    let is_repeated = |problem: &ListedProblem| {
        problem.object_name().is_none() && troubles.iter().any(|it| it.contains(&problem.message))
    };
    let kinds = list.items.chunk_by(|one, other| one.kind == other.kind);
    let mut ranked: Vec<_> = kinds.flat_map(|all| all.iter().enumerate()).collect();
    ranked.retain(|(_, problem)| !is_repeated(problem));
    ranked.sort_by_key(|(rank, _)| *rank);
    let shown = (ranked.partition_point(|(rank, _)| *rank == 0)).max(MAX_ROWS);
    for (_, problem) in ranked.iter().take(shown) {
        writeln!(out, "problem: {}", describe(problem))?;
    }
    let omitted: u64 = list.omitted.iter().map(|omitted| omitted.problems).sum();
    let is_exact = list.omitted.iter().all(|omitted| omitted.is_exact);
    match ranked.len().saturating_sub(shown) as u64 + omitted {
        0 if is_exact => Ok(()),
        0 => writeln!(out, "problem: more keys may be parked"),
        more => {
            let qualifier = if is_exact { "" } else { "at least " };
            let part = if list.omitted.is_empty() {
                "the list"
            } else {
                "the first of each kind"
            };
            writeln!(out, "and {qualifier}{more} more; `--json` has {part}")
        }
    }
}
