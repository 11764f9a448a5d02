//! The ways in which a plugin call can fail without a verdict.

use std::time::Duration;

use crate::keys::DocumentKey;

/// Why there is no verdict. Whose fault it is decides the answer: see the gateway.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PluginFault {
    /// More computation than a delivery may take.
    #[error("the plugin used up its fuel of {limit} units")]
    OutOfFuel {
        /// The limit in units of fuel.
        limit: u64,
    },
    /// More memory or table elements than a delivery may take.
    #[error("the plugin asked for {asked} {what}, of which it may have {limit}")]
    OutOfMemory {
        /// Bytes of memory, or table elements.
        what: &'static str,
        /// How many it asked for.
        asked: usize,
        /// How many it may have.
        limit: usize,
    },
    /// An unreachable instruction, an overflown stack, a division by zero and the like.
    #[error("the plugin trapped: {reason}")]
    Trap {
        /// The runtime's word for it.
        reason: String,
    },
    /// An answer that the interface does not allow.
    #[error("the plugin's answer is refused: {what}")]
    Refused {
        /// What is wrong with it.
        what: String,
    },
    /// A key by URL is not at hand: once it is fetched, the same call gets further.
    #[error("the plugin needs the key at {0}, which is not at hand")]
    KeyNeeded(DocumentKey),
    /// A key by URL cannot be had. The same delivery may succeed later.
    #[error("a key by URL cannot be had: {reason}")]
    KeyUnavailable {
        /// Why.
        reason: String,
    },
    /// A body beyond a stated limit: its sender's fault.
    #[error("the delivery costs too much: {reason}")]
    TooCostly {
        /// What of it.
        reason: String,
    },
    /// A large body that used up the fuel or memory of its size. Anybody can send one, so it is no sign of a plugin
    /// that fails; it may be genuine too, and succeeds once the limits are raised.
    #[error("the delivery costs more than its size may: {reason}")]
    Exhausted {
        /// What of it.
        reason: String,
    },
    /// Longer than any honest call takes. The machine may be overloaded: the same delivery may succeed later.
    #[error("the plugin ran longer than {limit:?}")]
    WallClock {
        /// The limit.
        limit: Duration,
    },
    /// Every sandbox is in use.
    #[error("all {slots} sandboxes are in use")]
    NoSlot {
        /// How many there are.
        slots: u32,
    },
}

impl PluginFault {
    /// Returns the fault's name in metrics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::OutOfFuel { .. } => "fuel",
            Self::OutOfMemory { .. } => "memory",
            Self::Trap { .. } => "trap",
            Self::Refused { .. } => "refused",
            Self::KeyNeeded(_) | Self::KeyUnavailable { .. } => "key",
            Self::TooCostly { .. } | Self::Exhausted { .. } => "too-costly",
            Self::WallClock { .. } => "wall-clock",
            Self::NoSlot { .. } => "no-slot",
        }
    }

    /// Returns whether the same delivery may well succeed later.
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
