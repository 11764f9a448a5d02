//! The message that stands in the queue for an event: `CloudEvents` 1.0, binary mode, as SQS message attributes.
//!
//! The gateway writes it, consumers read it, and both use these types, so that neither can drift from the other. Nothing
//! here does I/O, computes a digest or knows a plugin or a queue's client.
//!
//! | module | owns |
//! |---|---|
//! | `message` | [`Message`], the names of its attributes, and what a queue refuses |
//! | `context` | [`Context`], the `hookgate` attribute's JSON, and its flags |
//! | `body` | how bytes travel in a queue that carries text |
//! | `identity` | [`Identity`]: what an event is known by, and its text (`ce-id`) |
//! | `received` | [`Received`]: a message taken apart again |
//! | `headers` | the event as the headers of a request |
//! | `text` | which text a queue carries |
//! | [`escape`] | a sender's text on a terminal |

mod body;
mod context;
pub mod escape;
mod headers;
mod identity;
mod message;
mod received;
mod text;

pub use body::{Encoding, NotBase64};
pub use context::{
    CONTEXT_VERSION, Context, HEADERS_CUT, POSSIBLE_DUPLICATE, Plugin, SAME_CONTENT, SAME_ID,
};
pub use identity::{EventId, Fingerprint, Identity, MAX_EVENT_ID, Name};
pub use message::{MAX_ATTRIBUTES, MAX_BROKER_ID, MAX_MESSAGE, Message, MessageError, attribute};
pub use received::{ReadError, Received};
pub use text::{NONCHARACTERS, is_queue_text};

/// Former name of [`escape`].
#[deprecated(note = "renamed to `escape`")]
pub mod harmless {
    pub use crate::escape::{line, lines};
}
