//! Formats the scenarios' results as Markdown tables and compares each outcome with the reference.
//!
//! A result is an outcome, optionally followed by measurements in parentheses. Only the outcomes are compared.

use std::fmt::Write as _;

use hookgate_tests::wait::Failure;

/// One scenario and the implementations that are compared in it.
pub struct Row<const N: usize> {
    pub title: &'static str,
    pub setting: &'static str,
    /// The name of each implementation, with its reference result.
    pub approaches: [(&'static str, &'static str); N],
}

#[derive(Default)]
pub struct Table {
    rows: usize,
    outcomes: usize,
    differing: usize,
}

/// Returns a result without the measurements in parentheses.
pub fn outcome(result: &str) -> &str {
    result.split(" (").next().unwrap_or(result)
}

/// Formats a count followed by the singular or plural noun.
pub fn count_with_noun(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl Table {
    /// Compares a scenario's results with the reference. Returns the scenario's table, with columns aligned for a
    /// terminal.
    pub fn add<const N: usize>(&mut self, row: &Row<N>, results: [String; N]) -> String {
        let mut lines = vec![["approach", "reference", "this run"].map(str::to_owned)];
        for ((approach, reference), mut result) in row.approaches.into_iter().zip(results) {
            if outcome(&result) != outcome(reference) {
                self.differing += 1;
                result.insert_str(0, "**DIFFERS:** ");
            }
            lines.push([approach.to_owned(), reference.to_owned(), result]);
        }
        self.rows += 1;
        self.outcomes += N;

        let widest = |column: usize| lines.iter().map(|line| line[column].len()).max();
        let widths = [0, 1, 2].map(|column| widest(column).unwrap_or_default());
        lines.insert(1, widths.map(|width| "-".repeat(width)));
        let mut text = format!("\n## {}. {}\n{}\n", self.rows, row.title, row.setting);
        for line in lines {
            text += "\n|";
            for (cell, width) in line.iter().zip(widths) {
                let _ = write!(text, " {cell:width$} |");
            }
        }
        text
    }

    /// Returns the summary line, as an error if any outcome differs from the reference.
    pub fn close(&self) -> Result<String, Failure> {
        let outcome_count = self.outcomes;
        match self.differing {
            0 => Ok(format!("All {outcome_count} outcomes match the reference")),
            some => Err(format!(
                "outcomes that differ from the reference: {some} of {outcome_count}"
            )
            .into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_story_row_tolerates_different_measurements_but_not_a_different_outcome() {
        let row = Row {
            title: "Title",
            setting: "Setting.",
            approaches: [("correct", "once (59 ms)")],
        };
        let mut table = Table::default();
        assert_eq!(
            table.add(&row, ["once (7 ms)".into()]),
            "\n## 1. Title\nSetting.\n\n\
             | approach | reference    | this run    |\n\
             | -------- | ------------ | ----------- |\n\
             | correct  | once (59 ms) | once (7 ms) |"
        );
        assert!(table.close().is_ok());
        let text = table.add(&row, ["twice (59 ms)".into()]);
        assert!(text.ends_with("| **DIFFERS:** twice (59 ms) |"), "{text}");
        assert_eq!(
            table.close().unwrap_err().to_string(),
            "outcomes that differ from the reference: 1 of 2"
        );
    }
}
