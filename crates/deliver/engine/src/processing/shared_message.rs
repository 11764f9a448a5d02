//! Keeps one copy of an event's body for all of its attempts, whether they come from the queue or from backlogs.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;
use hookgate_message::{Message, ReadError, Received};
use hookgate_policy::event::Event;

use crate::reshape::input::{InputCache, MIN_SHARED_BYTES};

/// The bytes from which a parsed event borrows.
struct MessageParts {
    message: Message,
    /// If a large body is in base64: the message without it, and the decoded body.
    decoded: Option<(Message, Bytes)>,
}

type ParseResult<'a> = Result<Received<'a>, ReadError>;

self_cell::self_cell!(
    struct ParsedMessage {
        owner: MessageParts,
        #[covariant]
        dependent: ParseResult,
    }
);

/// A message that is parsed once, with its decoded and its parsed body.
pub(crate) struct SharedMessage {
    parsed: ParsedMessage,
    pub cache: InputCache,
}

impl SharedMessage {
    pub fn new(message: Message) -> Self {
        let mut cache = InputCache::default();
        cache.body = message.body.clone();
        let mut decoded = None;
        if message.body.len() >= MIN_SHARED_BYTES
            && let Ok(Cow::Owned(body)) = Received::read(&message).map(|received| received.body)
        {
            cache.body = body.into();
            let head = Message {
                body: Bytes::new(),
                ..message.clone()
            };
            decoded = Some((head, cache.body.clone()));
        }
        let parts = MessageParts { message, decoded };
        let parsed = ParsedMessage::new(parts, |parts| match &parts.decoded {
            None => Received::read_unresolved(&parts.message),
            Some((head, body)) => Ok(Received {
                body: Cow::Borrowed(body),
                ..Received::read(head)?
            }),
        });
        Self { parsed, cache }
    }

    pub fn message(&self) -> &Message {
        &self.parsed.borrow_owner().message
    }

    /// Returns the result of [`Received::read_unresolved`].
    pub fn read(&self) -> Result<&Received<'_>, &ReadError> {
        self.parsed.borrow_dependent().as_ref()
    }

    /// Returns the approximate memory usage in bytes.
    pub fn size(&self) -> usize {
        let MessageParts { message, decoded } = self.parsed.borrow_owner();
        message.size() + decoded.as_ref().map_or(0, |(_, body)| body.len())
    }
}

/// Finds values by name for as long as they are in use.
pub(super) struct WeakMap<T>(Mutex<HashMap<String, Weak<T>>>);

impl<T> Default for WeakMap<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> WeakMap<T> {
    /// `create` runs without the lock, so its value may be discarded in favor of a concurrent one.
    pub fn get_or_insert(&self, name: &str, create: impl FnOnce() -> T) -> Arc<T> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = lock().get(name).and_then(Weak::upgrade) {
            return found;
        }
        let new_value = Arc::new(create());
        let mut values = lock();
        if values.len() == values.capacity() {
            values.retain(|_, value| value.strong_count() > 0);
        }
        let value = values.entry(name.to_owned()).or_default();
        value.upgrade().unwrap_or_else(|| {
            *value = Arc::downgrade(&new_value);
            new_value
        })
    }
}

impl WeakMap<SharedMessage> {
    /// Returns an event's message with its body.
    pub fn share(&self, event: &Event) -> Arc<SharedMessage> {
        let create_message = || SharedMessage::new(event.whole());
        if event.body.len() >= MIN_SHARED_BYTES {
            let shared_message = self.get_or_insert(event.idempotency_key(), create_message);
            // A duplicate has the same idempotency key, but can differ in its flags, headers and body.
            let message = shared_message.message();
            if message.attributes == event.message.attributes
                && message.group_id == event.group()
                && message.body == event.body
            {
                return shared_message;
            }
        }
        Arc::new(create_message())
    }
}
