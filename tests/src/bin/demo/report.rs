//! Prints the demo's output and keeps the totals for its final summary line.

use hookgate_tests::provider::Response;

use crate::Failure;
use crate::effects::Count;

#[allow(clippy::print_stdout, reason = "a program for people")]
pub fn print_line(line: &str) {
    println!("{line}");
}

/// The totals as the providers observed them.
#[derive(Default)]
pub struct Report {
    pub deliveries: usize,
    /// The number of unexpected responses and failed checks.
    pub failures: usize,
    /// The number of events that were acknowledged with a 2xx.
    pub accepted_events: usize,
}

impl Report {
    pub fn row(&mut self, description: &str, response: &Response, expected: &[u16]) {
        let is_expected = expected.contains(&response.status);
        self.deliveries += 1;
        self.failures += usize::from(!is_expected);
        self.accepted_events += usize::from(response.status == 202);
        let verdict = verdict(response);
        let status = response.status;
        let mark = if is_expected { "" } else { "  <-- unexpected" };
        print_line(&format!("  {description:<58} {verdict:<22} {status}{mark}"));
    }

    pub fn check(&mut self, description: &str, passed: bool) {
        self.failures += usize::from(!passed);
        print_line(&format!(
            "  {} {description}",
            if passed { "[ok]" } else { "[FAILED]" }
        ));
    }

    /// Returns the summary line. The line is returned as an error if an acknowledged event was not processed exactly
    /// once or any other check failed.
    pub fn close(&self, count: Count) -> Result<String, Failure> {
        let count = count.with_accepted(self.accepted_events);
        let line = format!(
            "{} webhooks sent, {} events accepted, {count}.",
            self.deliveries, self.accepted_events
        );
        match self.failures {
            0 if count.is_exact() => Ok(line),
            0 => Err(line.into()),
            failures => {
                Err(format!("{line} Unexpected responses and failed checks: {failures}.").into())
            }
        }
    }
}

pub fn verdict(response: &Response) -> &'static str {
    match response.status {
        202 => "accepted",
        200 if response.duplicate => "detected as duplicate",
        200 => "successful",
        400 => "malformed",
        401 => "rejected",
        413 => "too large",
        204 => "accepted, no content",
        503 => "retry later",
        _ => "?",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_response_a_wrong_effect_or_a_lost_event_fails_the_demo() {
        let report_passes = |accepted_events, failures, out_of_order| {
            let report = Report {
                deliveries: 3,
                failures,
                accepted_events,
            };
            let count = Count {
                effects: 2,
                out_of_order,
                ..Count::default()
            };
            report.close(count).is_ok()
        };
        assert!(report_passes(2, 0, 0));
        assert!(!report_passes(2, 1, 0));
        assert!(!report_passes(2, 0, 1));
        assert!(!report_passes(3, 0, 0));
    }

    #[test]
    fn lost_and_unexpected_events_are_in_the_last_line() {
        for (accepted_events, expected) in [(3, "1 lost"), (1, "1 never accepted")] {
            let report = Report {
                accepted_events,
                ..Report::default()
            };
            let count = Count {
                effects: 2,
                ..Count::default()
            };
            let line = report.close(count).expect_err("it fails").to_string();
            assert!(line.contains(expected), "{line}");
        }
    }
}
