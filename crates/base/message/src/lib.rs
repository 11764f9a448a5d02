//! The format of Hookgate's queue messages: `CloudEvents` 1.0 in binary mode, carried in SQS message attributes.
//!
//! The gateway writes messages and consumers read them with the same types, so the two sides cannot diverge. This crate
//! does no I/O, computes no digests, and depends on neither plugins nor a queue client.
//!
//! | module | responsibility |
//! |---|---|
//! | `message` | [`Message`], its attribute names, and validation against the queue's limits |
//! | `context` | [`Context`], the JSON in the `hookgate` attribute, and its flags |
//! | `body` | encodes arbitrary bytes for a queue that accepts only text |
//! | `pointer` | replaces a large body with a pointer to an object |
//! | `identity` | [`Identity`], which identifies an event, and its text form (`ce-id`) |
//! | `received` | [`Received`], a message parsed for a consumer |
//! | `response` | [`Response`], which a provider gets for an event and its duplicates |
//! | `headers` | converts an event into HTTP request headers |
//! | `text` | checks which characters the queue accepts |
//! | [`pattern`] | matches text against patterns with `*` |
//! | [`selector`] | decides which events a selector such as `OWNER/SOURCE` stands for |
//! | [`escape`] | escapes untrusted text for display on a terminal |

mod body;
mod borrowed;
mod context;
pub mod escape;
mod headers;
mod identity;
mod message;
pub mod pattern;
mod pointer;
mod received;
mod response;
pub mod selector;
mod text;

pub use body::{Encoding, NotBase64};
pub use context::{
    CONTEXT_VERSION, Context, HEADERS_CUT, KeptNames, METADATA_ONLY, POSSIBLE_DUPLICATE, Plugin,
    RECOVERED, REPLAYED, SAME_CONTENT, SAME_ID, SPILLED, queue_epoch, sender, tenant_version,
};
pub use headers::header;
pub use identity::{EventId, Fingerprint, Identity, MAX_EVENT_ID, Name};
pub use message::{MAX_ATTRIBUTES, MAX_BROKER_ID, MAX_MESSAGE, Message, MessageError, attribute};
pub use pointer::{MAX_LARGE_BODY, ObjectDigest, ObjectLocation, POINTER_VERSION};
pub use received::{ReadError, Received};
pub use response::Response;
pub use text::{NONCHARACTERS, is_queue_text};
