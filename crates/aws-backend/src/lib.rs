//! The gateway's backends on AWS: a claim store in DynamoDB and a queue in SQS.

pub mod dynamodb;
pub mod sqs;

use hookgate_aws::CallFailure;
use hookgate_backend::inspect::Finding;

/// Creates an error finding, with a hint, for a failed AWS call. `action` names the attempted action and follows
/// "cannot".
fn aws_call_failed(action: &str, failure: &CallFailure) -> Finding {
    let finding = Finding::error(format!("cannot {action}: {failure}")).hint(failure.hint());
    if failure.is_transient() {
        finding.mark_temporary()
    } else {
        finding
    }
}
