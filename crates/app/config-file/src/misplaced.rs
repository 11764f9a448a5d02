//! Names the right place for keys that belong to another section or file.

use super::Problems;

/// Returns the hint for an unknown key.
fn hint(keys: &[&str]) -> Option<String> {
    let hint = match keys {
        ["queue", "url"] => {
            "for SQS, set `queue.kind = \"sqs\"` and `queue.sqs.url`; the embedded queue needs no URL"
        }
        ["queue", "dead_letters"] => {
            "for SQS, write this as `worker.dead_letters`; other queues need no setting"
        }
        ["queue", "separate"] => "write this as [queue.sqs.separate.NAME]",
        ["queue", "access_key" | "secret"] => {
            "for the embedded queue, use `queue.listen.access_keys`; SQS uses the default AWS credential chain"
        }
        ["queue", key @ ("region" | "endpoint")] => &format!("write this as `aws.{key}`"),
        [
            "queue",
            key @ ("visibility" | "max_in_flight" | "max_bytes" | "drain" | "unmatched"),
        ] => &format!("write this as `worker.{key}`"),
        ["reload"] => "write `watch` as `plugins.watch`",
        ["outbox"] => {
            "only a relay has this section, in a file of its own: run `hookgate relay` with that file"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

/// Replaces the hints of these keys, which would otherwise list all valid keys.
pub(super) fn explain(problems: &mut Problems) {
    for problem in problems.iter_mut() {
        let keys: Vec<_> = problem.path.keys().iter().map(String::as_str).collect();
        problem.hint = hint(&keys).or(problem.hint.take());
    }
}
