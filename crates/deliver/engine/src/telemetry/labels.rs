//! The labels of the metrics, and their values.

use hookgate_interfaces::failure::Failure;
use hookgate_policy::outcome::{FailedAttempt, FailureCause};
use prometheus_client::encoding::EncodeLabelSet;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct OutcomeLabels {
    pub outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct AttemptLabels {
    pub destination: String,
    pub result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct CauseLabels {
    pub destination: String,
    pub cause: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct DestinationLabels {
    pub destination: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct ResultLabels {
    pub result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct StepLabels {
    pub destination: String,
    pub step: &'static str,
}

impl DestinationLabels {
    pub fn new(destination: &str) -> Self {
        Self {
            destination: destination.to_owned(),
        }
    }
}

/// The values of the `result` label of attempts.
pub(super) const RESULT_LABELS: [&str; 6] = [
    "done",
    "permanent",
    "out-of-order",
    "conflict",
    "transient",
    "gone",
];

/// The values of the `cause` label.
pub(super) const CAUSE_LABELS: [&str; 11] = [
    "request",
    "token",
    "dns",
    "private-address",
    "connection",
    "proxy",
    "tls",
    "timeout",
    "closed",
    "status",
    "loop",
];

/// Returns the name of an attempt's result in metrics and spans.
pub fn result_label(outcome: &Result<(), FailedAttempt>) -> &'static str {
    let [done, permanent, out_of_order, conflict, transient, gone] = RESULT_LABELS;
    match outcome.as_ref().map_err(|failed| &failed.failure) {
        Ok(()) => done,
        Err(Failure::Permanent(_)) => permanent,
        Err(Failure::OutOfOrder(_)) => out_of_order,
        Err(Failure::Conflict(_)) => conflict,
        Err(Failure::Transient { .. } | Failure::Unavailable { .. }) => transient,
        Err(Failure::Gone(_)) => gone,
    }
}

/// Returns the name of a failure's cause in metrics and spans.
pub fn cause_label(cause: FailureCause) -> &'static str {
    let [
        request,
        token,
        dns,
        private_address,
        connection,
        proxy,
        tls,
        timeout,
        closed,
        status,
        looped,
    ] = CAUSE_LABELS;
    match cause {
        FailureCause::Request => request,
        FailureCause::Token => token,
        FailureCause::Dns => dns,
        FailureCause::PrivateAddress => private_address,
        FailureCause::Connection => connection,
        FailureCause::Proxy => proxy,
        FailureCause::Tls => tls,
        FailureCause::Timeout => timeout,
        FailureCause::Closed => closed,
        FailureCause::Status(_) => status,
        FailureCause::Loop => looped,
    }
}
