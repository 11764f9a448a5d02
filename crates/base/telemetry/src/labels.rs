//! Label sets and label values of the metrics.

use prometheus_client::encoding::EncodeLabelSet;

/// The values of the `outcome` label, which classifies the result of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "the variants are the outcomes of the module `outcome`"
)]
pub enum OutcomeLabel {
    Accepted,
    Duplicate,
    InFlight,
    Handshake,
    Rejected,
    TooLarge,
    TooSlow,
    Unavailable,
    PluginFault,
    Overloaded,
}

impl OutcomeLabel {
    pub(super) const ALL: [Self; 10] = [
        Self::Accepted,
        Self::Duplicate,
        Self::InFlight,
        Self::Handshake,
        Self::Rejected,
        Self::TooLarge,
        Self::TooSlow,
        Self::Unavailable,
        Self::PluginFault,
        Self::Overloaded,
    ];

    /// Returns the outcome's name in metrics and the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Duplicate => "duplicate",
            Self::InFlight => "in-flight",
            Self::Handshake => "handshake",
            Self::Rejected => "rejected",
            Self::TooLarge => "too-large",
            Self::TooSlow => "too-slow",
            Self::Unavailable => "unavailable",
            Self::PluginFault => "plugin-fault",
            Self::Overloaded => "overloaded",
        }
    }
}

/// A processing step of a delivery, for the `step` label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are the protocol's steps")]
pub enum Step {
    Read,
    Authenticate,
    Claim,
    Enqueue,
    Settle,
    /// Writing the claim and the message in one transaction.
    Accept,
}

impl Step {
    pub(super) const ALL: [Self; 6] = [
        Self::Read,
        Self::Authenticate,
        Self::Claim,
        Self::Enqueue,
        Self::Settle,
        Self::Accept,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Authenticate => "authenticate",
            Self::Claim => "claim",
            Self::Enqueue => "enqueue",
            Self::Settle => "settle",
            Self::Accept => "accept",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct DeliveryLabels {
    pub tenant: String,
    pub source: String,
    pub outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct StepLabels {
    pub step: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct RejectLabels {
    pub tenant: String,
    pub source: String,
    pub reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct FaultLabels {
    pub plugin: String,
    pub kind: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct ResultLabels {
    pub result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct SourceLabels {
    pub tenant: String,
    pub source: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct DepthLabels {
    pub state: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct BackendLabels {
    pub backend: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct KeyLabels {
    pub tenant: String,
    pub source: String,
    pub secret: String,
    /// The index of the matching value among the secret's active values.
    pub place: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct SourceStepLabels {
    pub tenant: String,
    pub source: String,
    pub step: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct AccountLabels {
    pub tenant: String,
    pub source: String,
    pub account: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct LimitLabels {
    pub tenant: String,
    pub limit: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct SeparateQueueLabels {
    pub queue: String,
}
