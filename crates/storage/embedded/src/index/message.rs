//! A message's entry in the index.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use hookgate_interfaces::queue::TenantId;

use crate::record::MessageOwner;
use crate::storage::entry::{Location, MessageHeader, ReceiveState};

/// A hash of a message group's name, with a key that is random for each process. Groups with equal hashes would be
/// delivered as one, which keeps the order of each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupId(u64);

impl GroupId {
    pub fn from_name(name: &str) -> Self {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Self(HASHER.hash_one(name))
    }
}

/// The part of a message's state that every queued message has. Its size decides the memory of a deep queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IndexEntry {
    pub location: Location,
    pub group: GroupId,
    pub tenant: TenantId,
    /// When the message was sent, in milliseconds since the Unix epoch.
    pub sent_at: u64,
    /// The reading of the retention clock when the message entered its queue.
    pub retained_from: u64,
}

impl IndexEntry {
    pub(crate) fn new(header: MessageHeader, owner: &MessageOwner<'_>, location: Location) -> Self {
        Self {
            location,
            group: GroupId::from_name(owner.group),
            tenant: TenantId::from_name(owner.tenant),
            sent_at: header.sent_at,
            retained_from: header.retained_from,
        }
    }
}

/// The whole in-memory state of a message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessageState {
    pub entry: IndexEntry,
    pub receive: ReceiveState,
}

impl MessageState {
    /// Returns when the message entered its queue, in milliseconds since the Unix epoch.
    pub fn since(&self) -> u64 {
        match self.receive.moved_at {
            0 => self.entry.sent_at,
            moved_at => moved_at,
        }
    }

    /// Returns whether the message was in flight when the visibility timeouts were last checked.
    pub fn is_hidden(&self) -> bool {
        self.receive.hidden_until > 0
    }
}
