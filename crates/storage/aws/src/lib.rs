//! A claim store in DynamoDB and a queue in SQS. The gateway sends with [`sqs`], and the worker receives with [`broker`].

pub mod broker;
pub mod dynamodb;
pub mod sqs;

use hookgate_aws_client::CallFailure;
use hookgate_interfaces::inspect::Finding;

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
