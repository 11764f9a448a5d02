//! Writes, verifies and copies the objects of pointer messages.
//!
//! An object's key follows from the event's source and the digest. A pointer to any other location is never followed.

use async_trait::async_trait;
use bytes::Bytes;
use hookgate_interfaces::payloads::{
    BodyStore, KEPT_ATTRIBUTE, ListedObject, PayloadError, sha256_hex,
};
use hookgate_message::{MAX_LARGE_BODY, Message, ObjectDigest, ObjectLocation, attribute};
use hookgate_process::priority::lower_if_large;

use crate::objects::{KEPT_PREFIX, LARGE_PREFIX};
use crate::store::PayloadStore;

/// The maximum size of an object: the largest body in base64.
const MAX_OBJECT_BYTES: usize = MAX_LARGE_BODY.div_ceil(3) * 4;

/// An object up to this size is hashed without switching to a blocking thread.
const MAX_INLINE_HASH_BYTES: usize = 4 << 10;

fn key_of(message: &Message, object: &ObjectDigest) -> String {
    let source = message.attribute(attribute::SOURCE).unwrap_or_default();
    format!(
        "{LARGE_PREFIX}{}/{}",
        source.trim_start_matches('/'),
        object.sha256
    )
}

fn kept_key(message: &Message) -> Option<String> {
    Some(format!(
        "{KEPT_PREFIX}{}",
        message.attribute(KEPT_ATTRIBUTE)?
    ))
}

impl PayloadStore {
    /// Stores a message's body, whose digest is `object`.
    pub async fn put_large(
        &self,
        message: &Message,
        object: &ObjectDigest,
    ) -> Result<(), PayloadError> {
        self.put(&key_of(message, object), message.body.clone())
            .await
    }

    /// Replaces a message's body with a pointer to the object that [`Self::put_large`] writes. An object that no consumer
    /// would read is left in the message.
    pub fn pointer(&self, message: Message, object: &ObjectDigest) -> Message {
        let location = self.location().locate(&key_of(&message, object));
        if object.size > MAX_OBJECT_BYTES {
            message
        } else {
            message.into_pointer(&location, object)
        }
    }

    /// Returns the keys at which a pointer's object may be, starting with its kept copy.
    fn keys_of(&self, message: &Message) -> Result<(Vec<String>, ObjectDigest), PayloadError> {
        let object = message
            .object()
            .filter(|object| object.size <= MAX_OBJECT_BYTES)
            .ok_or(PayloadError::Outside)?;
        let original_key = Some(key_of(message, &object))
            .filter(|key| message.object_location() == Some(self.location().locate(key)));
        Ok((
            kept_key(message).into_iter().chain(original_key).collect(),
            object,
        ))
    }

    /// Fetches and verifies the object of a pointer message, and returns the message with its real body.
    pub async fn resolve(&self, message: &Message) -> Result<Message, PayloadError> {
        let (keys, object) = self.keys_of(message)?;
        let mut failure = PayloadError::Outside;
        for key in keys {
            match self.get_verified(key, &object).await {
                Ok(body) => {
                    let mut resolved_message = message.clone().with_object(body);
                    resolved_message
                        .attributes
                        .retain(|(name, _)| name != KEPT_ATTRIBUTE);
                    return Ok(resolved_message);
                }
                Err(error @ PayloadError::Unavailable { .. }) => return Err(error),
                Err(error) if failure == PayloadError::Outside => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    async fn get_verified(
        &self,
        key: String,
        object: &ObjectDigest,
    ) -> Result<Bytes, PayloadError> {
        let body = self.get(&key, object.size).await?;
        let hash_result = if body.len() <= MAX_INLINE_HASH_BYTES {
            Ok((sha256_hex(&body), body))
        } else {
            let hash = move || (lower_if_large(body.len(), || sha256_hex(&body)), body);
            tokio::task::spawn_blocking(hash).await
        };
        match hash_result {
            Ok((sha256, body)) if sha256 == object.sha256 => Ok(body),
            Ok(_) => Err(PayloadError::Altered(key)),
            Err(error) => Err(self.location().unavailable_error("verify", &error.into())),
        }
    }

    /// Returns the large body at `path`, which is the bucket and the key of a pointer with a slash between them.
    pub async fn get_large(&self, path: &str) -> Result<Bytes, PayloadError> {
        let ObjectLocation { bucket, key } = self.location().locate(LARGE_PREFIX);
        let name = path
            .strip_prefix(&format!("{bucket}/{key}"))
            .ok_or(PayloadError::Outside)?;
        let sha256 = name.rsplit('/').next().unwrap_or_default().to_owned();
        let key = format!("{LARGE_PREFIX}{name}");
        let body = self
            .get_verified(
                key.clone(),
                &ObjectDigest {
                    size: MAX_OBJECT_BYTES,
                    sha256,
                    body_size: 0,
                },
            )
            .await?;
        self.mark_key_fetched(&key).await;
        Ok(body)
    }

    /// Records that a consumer has got the body of a pointer message, which may then be removed with its message.
    pub async fn mark_fetched(&self, message: &Message) {
        if let Some(object) = message.object() {
            self.mark_key_fetched(&key_of(message, &object)).await;
        }
    }

    /// Copies the object of a pointer message to the new `name` below [`KEPT_PREFIX`]. Returns false if there is nothing to copy.
    pub async fn keep(&self, message: &Message, name: &str) -> Result<bool, PayloadError> {
        for key in self
            .keys_of(message)
            .map(|(keys, _)| keys)
            .unwrap_or_default()
        {
            match self.copy(&key, &format!("{KEPT_PREFIX}{name}")).await {
                Ok(false) | Err(PayloadError::Outside) => {}
                Ok(true) => {
                    self.mark_fetched(message).await;
                    return Ok(true);
                }
                error => return error,
            }
        }
        Ok(false)
    }

    /// Deletes all of a tenant's large bodies, except for the kept copies.
    pub async fn delete_large(&self, tenant: &str) -> Result<(), PayloadError> {
        for object in self.list(&format!("{LARGE_PREFIX}{tenant}/")).await? {
            self.delete(&object.key).await?;
        }
        Ok(())
    }

    /// Deletes a message's kept copy, if it has one. After a failure, the copy is left to the search for orphans.
    pub async fn delete_kept(&self, message: &Message) {
        if let Some(key) = kept_key(message) {
            let _ = self.delete(&key).await;
        }
    }
}

#[async_trait]
impl BodyStore for PayloadStore {
    async fn resolve(&self, message: &Message) -> Result<Message, PayloadError> {
        Self::resolve(self, message).await
    }

    async fn mark_fetched(&self, message: &Message) {
        Self::mark_fetched(self, message).await;
    }

    async fn keep(&self, message: &Message, name: &str) -> Result<bool, PayloadError> {
        Self::keep(self, message, name).await
    }

    async fn delete_kept(&self, message: &Message) {
        Self::delete_kept(self, message).await;
    }

    async fn delete(&self, key: &str) -> Result<(), PayloadError> {
        Self::delete(self, key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, PayloadError> {
        Self::list(self, prefix).await
    }
}
