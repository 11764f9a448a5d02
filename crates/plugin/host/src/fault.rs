//! The ways in which a plugin call can fail without a verdict.

use std::time::Duration;

use crate::keys::DocumentKey;

/// The reason why a plugin call produced no verdict. The gateway chooses its HTTP response according to whether the
/// sender, the plugin or a temporary condition is the cause.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PluginFault {
    /// The plugin exceeded the computation limit for one delivery.
    #[error("the plugin used up its fuel of {limit} units")]
    OutOfFuel {
        /// The limit in units of fuel.
        limit: u64,
    },
    /// The plugin exceeded the limit on memory or table elements for one delivery.
    #[error("the plugin requested {requested} {what}, but the limit is {limit}")]
    OutOfMemory {
        /// The resource: `"bytes of memory"` or `"table elements"`.
        what: &'static str,
        /// The total amount that the plugin requested.
        requested: usize,
        /// The maximum amount.
        limit: usize,
    },
    /// The plugin trapped, for example on an `unreachable` instruction, a stack overflow or a division by zero.
    #[error("the plugin trapped: {reason}")]
    Trap {
        /// Wasmtime's description of the trap.
        reason: String,
    },
    /// The plugin returned a value or made a host call that the plugin interface does not allow.
    #[error("the plugin violated its interface: {what}")]
    Rejected {
        /// A description of the violation.
        what: String,
    },
    /// The plugin needs a remote key that is not in the cache. The caller should fetch the key and repeat the call.
    #[error("the plugin needs the key at {0}, which has not been fetched")]
    KeyNeeded(DocumentKey),
    /// A remote key is unavailable. The same delivery may succeed later.
    #[error("a key could not be fetched from its URL: {reason}")]
    KeyUnavailable {
        /// Why the key is unavailable.
        reason: String,
    },
    /// The request exceeds a documented limit. The sender is at fault.
    #[error("the delivery exceeds a limit: {reason}")]
    TooCostly {
        /// The limit that was exceeded.
        reason: String,
    },
    /// A large body exhausted the fuel or memory allowed for its size. Any sender can cause this, so it does not
    /// indicate a faulty plugin. The delivery may also be genuine, in which case it succeeds once the limits are
    /// raised.
    #[error("the delivery exceeds the resource limits for its size: {reason}")]
    Exhausted {
        /// The limit that was exceeded, and the size of the body.
        reason: String,
    },
    /// The call exceeded its wall-clock timeout. The machine may be overloaded, so the same delivery may succeed later.
    #[error("the plugin ran longer than {limit:?}")]
    WallClock {
        /// The timeout.
        limit: Duration,
    },
    /// Every sandbox is in use.
    #[error("all {slots} sandboxes are in use")]
    NoSlot {
        /// The total number of sandboxes.
        slots: u32,
    },
}

impl PluginFault {
    /// Returns the metric label value for this fault.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::OutOfFuel { .. } => "fuel",
            Self::OutOfMemory { .. } => "memory",
            Self::Trap { .. } => "trap",
            Self::Rejected { .. } => "refused",
            Self::KeyNeeded(_) | Self::KeyUnavailable { .. } => "key",
            Self::TooCostly { .. } | Self::Exhausted { .. } => "too-costly",
            Self::WallClock { .. } => "wall-clock",
            Self::NoSlot { .. } => "no-slot",
        }
    }

    /// Returns whether a retry of the same delivery is likely to succeed.
    pub fn is_temporary(&self) -> bool {
        matches!(
            self,
            Self::WallClock { .. }
                | Self::NoSlot { .. }
                | Self::KeyNeeded(_)
                | Self::KeyUnavailable { .. }
        )
    }
}
