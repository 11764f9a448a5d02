//! The names of the gateway's fail points. See [`hookgate_process::failpoint`] for how tests use them.

pub use hookgate_process::failpoint::{here, setup};

/// Before the embedded database starts the transaction for a batch.
pub const BEFORE_COMMIT: &str = "before-commit";
/// After a batch is written, but before its transaction is committed.
pub const INSIDE_COMMIT: &str = "inside-commit";
/// After a batch is durably committed, but before its callers are notified.
pub const AFTER_COMMIT: &str = "after-commit";
/// Before the embedded database replaces its checkpoint, after it has written any new record file.
pub const BEFORE_CHECKPOINT: &str = "before-checkpoint";
/// Before each deletion of a file that the checkpoint no longer needs.
pub const BEFORE_RECLAIM: &str = "before-reclaim";
/// After messages are durably copied out of a mostly unused segment.
pub const AFTER_RELOCATION: &str = "after-relocation";
/// After each step of the migration from format 1.
pub const INSIDE_MIGRATION: &str = "inside-migration";
/// After each rename, and before each removal, of a restore or a repair.
pub const INSIDE_REPLACEMENT: &str = "inside-replacement";
/// At the start of each task that logs its progress while the embedded database is opened.
pub const INSIDE_LONG_TASK: &str = "inside-long-task";
/// After an event is identified, but before its claim is requested from the claim store.
pub const BEFORE_CLAIM: &str = "before-claim";
/// After the claim is acquired, but before the queue message is built.
pub const AFTER_CLAIM: &str = "after-claim";
/// After the message is built, but before it is passed to the queue's client.
pub const BEFORE_SEND: &str = "before-send";
/// After the queue has confirmed the message, but before the waiting deliveries are notified.
pub const AFTER_SEND: &str = "after-send";
/// After the waiting deliveries are notified, but before the claim is settled.
pub const BEFORE_SETTLE: &str = "before-settle";
/// After the claim is settled.
pub const AFTER_SETTLE: &str = "after-settle";
/// Before the claim of an event that was not sent is released.
pub const BEFORE_RELEASE: &str = "before-release";
/// After the outcome is known, but before any byte of the response is sent.
pub const BEFORE_ANSWER: &str = "before-answer";
/// After part of the response is sent.
pub const INSIDE_ANSWER: &str = "inside-answer";
/// After a large body is stored, but before its event is claimed.
pub const AFTER_UPLOAD: &str = "after-upload";
/// Before an event is written to the spill.
pub const BEFORE_SPILL: &str = "before-spill";
/// After an event is written to the spill, but before the response.
pub const AFTER_SPILL: &str = "after-spill";
/// After a spilled event is read, but before it is claimed.
pub const BEFORE_UNSPILL: &str = "before-unspill";
/// After a spilled event's claim is accepted, but before its object is deleted.
pub const AFTER_UNSPILL: &str = "after-unspill";
