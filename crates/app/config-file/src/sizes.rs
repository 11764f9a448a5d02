//! Detects a `server.max_body` that admits bodies too large for a queue message.

use hookgate_message::MAX_MESSAGE;
use hookgate_net::limits::ConnectionLimits;

use super::Config;
use super::problem::{KeyPath, Problem};

/// Upper bound on the size of a message's attributes, in bytes. The `hookgate` attribute has at most 8 KiB, and all
/// other attributes together are smaller.
const MAX_ATTRIBUTE_BYTES: usize = 12 << 10;

/// Compares the maximum body size with the maximum message size. The check is skipped if the body limit has its default
/// value and the message limit was not lowered.
pub(super) fn size_limit_conflict(config: &Config) -> Option<Problem> {
    let body = config.server.max_body();
    let message = config.queue.max_message.0;
    let is_chosen = body != ConnectionLimits::default().max_body || message < MAX_MESSAGE;
    if !is_chosen || body == 0 || message == 0 {
        return None;
    }
    let text = message.saturating_sub(MAX_ATTRIBUTE_BYTES);
    // Binary bodies are base64-encoded, which uses four characters for every three bytes.
    let max_binary_body = text / 4 * 3;
    let key_path = || KeyPath::new(&["server", "max_body"]);
    let capacity_text = format!(
        "attributes use up to {MAX_ATTRIBUTE_BYTES} bytes of `queue.max_message` ({message} bytes), which leaves {text} \
         bytes for a text body and {max_binary_body} for a binary body, which is sent in base64"
    );
    if body > text {
        let description = format!(
            "{body} bytes is more than a message can hold: {capacity_text}; larger bodies get 413"
        );
        let hint =
            "lower this limit, or raise `queue.max_message` if the queue accepts larger messages";
        return Some(match config.server.max_body {
            Some(_) => Problem::mistake(key_path(), description).hint(hint),
            // Without an explicit `max_body`, the operator presumably accepts the queue's limit.
            None => Problem::note(key_path(), description),
        });
    }
    (body > max_binary_body).then(|| {
        let description =
            format!("binary bodies may get 413 even below {body} bytes: {capacity_text}");
        Problem::note(key_path(), description)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::Severity;
    use crate::units::Size;

    fn problem_for(body: usize, message: usize) -> Option<Problem> {
        let mut config = Config::default();
        config.server.max_body = Some(Size(body));
        config.queue.max_message = Size(message);
        size_limit_conflict(&config)
    }

    #[test]
    fn a_body_limit_above_the_message_limit_is_reported_with_both_sizes() {
        assert_eq!(problem_for(1 << 20, 1 << 20), None, "the defaults");
        let smaller_queue = problem_for(1 << 20, 256 << 10).unwrap();
        assert_eq!(smaller_queue.severity, Severity::Warning);
        let mut default_config = Config::default();
        default_config.queue.max_message = Size(256 << 10);
        let default_problem = size_limit_conflict(&default_config).unwrap();
        assert_eq!(
            (default_problem.severity, default_problem.what),
            (Severity::Note, smaller_queue.what)
        );
        assert_eq!(problem_for(700_000, 1 << 20), None, "any body fits");
        let problem = problem_for(2 << 20, 256 << 10).unwrap();
        assert_eq!(problem.severity, Severity::Warning);
        let expected_numbers = ["2097152", "262144", "12288", "249856", "187392"];
        for number in expected_numbers {
            assert!(problem.what.contains(number), "{number}: {}", problem.what);
        }
        let problem = problem_for(1_000_000, 1 << 20).unwrap();
        assert_eq!(problem.severity, Severity::Note);
        assert!(problem.what.contains("777216"), "{}", problem.what);
    }
}
