//! The data types for a delivery (one inbound webhook request): the request, the event's key and the queue message.
//! This module performs no I/O.
//!
//! The types that plugins work with are defined in [`hookgate_plugin_host::delivery`], and the message format in
//! [`hookgate_message`]. Both are re-exported here.

pub mod identity;
pub mod message;
pub mod signatures;

pub use hookgate_message::{
    EventId, Fingerprint, Identity, MAX_MESSAGE, Message, MessageError, Name,
};
pub use hookgate_plugin_host::delivery::{
    CarriedSecret, Delivery, Event, EventPart, RejectKind, Rejection, Response, Verdict,
    Verification, redact, url,
};
pub use identity::{EventKey, Ordering};
