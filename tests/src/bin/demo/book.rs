//! Prints the demo's output and keeps the totals for its final summary line.

use hookgate_tests::provider::Answer;

use crate::Failure;
use crate::effects::Count;

#[allow(clippy::print_stdout, reason = "a program for people")]
pub fn say(line: &str) {
    println!("{line}");
}

/// The totals as the providers observed them.
#[derive(Default)]
pub struct Book {
    pub deliveries: usize,
    /// The number of unexpected responses and failed checks.
    pub wrong: usize,
    /// The number of events that were acknowledged with a 2xx.
    pub promised: usize,
}

impl Book {
    pub fn row(&mut self, what: &str, answer: &Answer, expected: &[u16]) {
        let fits = expected.contains(&answer.status);
        self.deliveries += 1;
        self.wrong += usize::from(!fits);
        self.promised += usize::from(answer.status == 202);
        let (verdict, status) = (verdict(answer), answer.status);
        let mark = if fits { "" } else { "  <-- unexpected" };
        say(&format!("  {what:<58} {verdict:<22} {status}{mark}"));
    }

    pub fn check(&mut self, what: &str, holds: bool) {
        self.wrong += usize::from(!holds);
        say(&format!(
            "  {} {what}",
            if holds { "[ok]" } else { "[FAILED]" }
        ));
    }

    /// Returns the summary line. The line is returned as an error if an acknowledged event was not processed exactly
    /// once or any other check failed.
    pub fn close(&self, count: Count) -> Result<String, Failure> {
        let count = count.against(self.promised);
        let line = format!(
            "{} webhooks sent, {} events accepted, {count}.",
            self.deliveries, self.promised
        );
        match self.wrong {
            0 if count.is_exact() => Ok(line),
            0 => Err(line.into()),
            wrong => Err(format!("{line} Unexpected responses and failed checks: {wrong}.").into()),
        }
    }
}

pub fn verdict(answer: &Answer) -> &'static str {
    match answer.status {
        202 => "accepted",
        200 if answer.duplicate => "detected as duplicate",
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
    fn a_wrong_answer_a_wrong_effect_or_a_promise_that_no_queue_held_fails_the_demo() {
        let passes = |promised, wrong, out_of_order| {
            let book = Book {
                deliveries: 3,
                wrong,
                promised,
            };
            let count = Count {
                effects: 2,
                out_of_order,
                ..Count::default()
            };
            book.close(count).is_ok()
        };
        assert!(passes(2, 0, 0));
        assert!(!passes(2, 1, 0));
        assert!(!passes(2, 0, 1));
        assert!(!passes(3, 0, 0));
    }

    #[test]
    fn what_the_gateway_lost_or_made_up_is_in_the_last_line() {
        for (promised, expected) in [(3, "1 lost"), (1, "1 never accepted")] {
            let book = Book {
                promised,
                ..Book::default()
            };
            let count = Count {
                effects: 2,
                ..Count::default()
            };
            let line = book.close(count).expect_err("it fails").to_string();
            assert!(line.contains(expected), "{line}");
        }
    }
}
