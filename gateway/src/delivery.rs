//! The data of a delivery on its way to the queue: the request, the event's key, and the message. No I/O.
//!
//! The types that plugins work with are defined in [`hookgate_plugin_host::delivery`], and the message format in
//! [`hookgate_message`]. Both are re-exported here.

pub mod identity;
pub mod message;

pub use hookgate_message::{
    EventId, Fingerprint, Identity, MAX_MESSAGE, Message, MessageError, Name,
};
pub use hookgate_plugin_host::delivery::{
    CarriedSecret, Delivery, Event, EventPart, RejectKind, Rejection, Response, Verdict,
    Verification, redact, url,
};
pub use identity::{EventKey, Ordering};
