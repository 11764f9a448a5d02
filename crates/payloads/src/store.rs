//! Adds key validation, timeouts, logs and metrics to a directory or a bucket.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hookgate_interfaces::payloads::PayloadError;
use hookgate_message::MAX_LARGE_BODY;
use hookgate_process::clock::SystemClock;
use hookgate_process::outage::OutageLog;
use prometheus_client::metrics::counter::Counter;
use tokio::time::timeout;

use crate::directory::Directory;
use crate::location::PayloadLocation;
use crate::objects::{ListedObject, Objects, is_valid_key, transfer_time};
use crate::s3::S3Objects;

const LOG_TARGET: &str = "hookgate::payloads";

/// The timeout of an operation, besides the time for its transfer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for listing a directory, which is not divided into pages.
const WALK_TIMEOUT: Duration = Duration::from_mins(10);

pub(crate) fn timeout_for(bytes: usize) -> Duration {
    TIMEOUT + transfer_time(bytes)
}

/// A process's access to the payload store. Failures are counted and logged here.
pub struct PayloadStore {
    location: PayloadLocation,
    objects: Box<dyn Objects>,
    errors: Counter,
    outage: OutageLog,
}

fn valid(key: &str) -> Result<&str, PayloadError> {
    is_valid_key(key)
        .then_some(key)
        .ok_or(PayloadError::Outside)
}

impl PayloadStore {
    /// Creates the store's client without any I/O. `errors` counts the failed operations.
    pub fn new(location: PayloadLocation, errors: Counter) -> Arc<Self> {
        let objects: Box<dyn Objects> = match &location {
            PayloadLocation::Directory(path) => Box::new(Directory::new(path)),
            PayloadLocation::S3 {
                bucket,
                prefix,
                aws,
            } => Box::new(S3Objects::new(bucket, prefix, aws)),
        };
        Self::with_objects(location, objects, errors)
    }

    /// Like [`Self::new`], with another implementation of the storage.
    pub fn with_objects(
        location: PayloadLocation,
        objects: Box<dyn Objects>,
        errors: Counter,
    ) -> Arc<Self> {
        Arc::new(Self {
            location,
            objects,
            errors,
            outage: OutageLog::new(Arc::new(SystemClock)),
        })
    }

    /// Returns the store's location.
    pub fn location(&self) -> &PayloadLocation {
        &self.location
    }

    async fn run<T>(
        &self,
        operation: &'static str,
        limit: Duration,
        call: impl Future<Output = io::Result<T>>,
    ) -> Result<T, PayloadError> {
        match timeout(limit, call)
            .await
            .map_err(io::Error::from)
            .flatten()
        {
            Ok(value) => {
                // A full store can still be listed.
                if operation != "list"
                    && let Some(failures) = self.outage.succeeded()
                {
                    tracing::info!(target: LOG_TARGET, failures, "the payload store works again");
                }
                Ok(value)
            }
            Err(cause) => {
                let error = self.location.failure(operation, &cause);
                self.errors.inc();
                if let Some(line) = self.outage.failed(operation) {
                    tracing::error!(target: LOG_TARGET, %error, left_out = line.suppressed, "the payload store failed");
                }
                Err(error)
            }
        }
    }

    /// Creates or replaces an object. It is durable on return.
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), PayloadError> {
        self.run(
            "write",
            timeout_for(bytes.len()),
            self.objects.put(valid(key)?, bytes),
        )
        .await
    }

    /// Returns an object. One that is larger than `limit` bytes counts as altered.
    pub async fn get(&self, key: &str, limit: usize) -> Result<Bytes, PayloadError> {
        match self
            .run(
                "read",
                timeout_for(limit),
                self.objects.get(valid(key)?, limit),
            )
            .await?
        {
            Some(bytes) if bytes.len() <= limit => Ok(bytes),
            Some(_) => Err(PayloadError::Altered(key.to_owned())),
            None => Err(PayloadError::Missing(key.to_owned())),
        }
    }

    /// Durably copies an object to a new key. Returns false if `from` does not exist.
    pub async fn copy(&self, from: &str, to: &str) -> Result<bool, PayloadError> {
        self.run(
            "copy",
            timeout_for(MAX_LARGE_BODY),
            self.objects.copy(valid(from)?, valid(to)?),
        )
        .await
    }

    /// See [`Objects::is_full`].
    pub fn is_full(&self) -> bool {
        self.objects.is_full()
    }

    pub(crate) async fn mark_key_fetched(&self, key: &str) {
        if is_valid_key(key) {
            let _ = timeout(TIMEOUT, self.objects.mark_fetched(key)).await;
        }
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, key: &str) -> Result<(), PayloadError> {
        self.run("delete", TIMEOUT, self.objects.delete(valid(key)?))
            .await
    }

    /// Returns the objects below `prefix`, which ends with a slash, in any order. Those that are written or deleted meanwhile
    /// may or may not be included.
    pub async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, PayloadError> {
        valid(prefix.trim_end_matches('/'))?;
        let limit = self.location.directory().map_or(TIMEOUT, |_| WALK_TIMEOUT);
        let mut all = Vec::new();
        let mut token = None;
        loop {
            let (page, next) = self
                .run("list", limit, self.objects.list(prefix, token))
                .await?;
            all.extend(page);
            if next.is_none() {
                return Ok(all);
            }
            token = next;
        }
    }
}

impl PayloadLocation {
    pub(crate) fn failure(&self, operation: &'static str, cause: &io::Error) -> PayloadError {
        PayloadError::Unavailable {
            store: self.to_string(),
            operation,
            cause: cause.to_string(),
        }
    }

    /// Checks that this process can use an area of the store. A directory is left unchanged, because the check may run as
    /// another user.
    pub async fn check(&self, area: &str) -> Result<(), PayloadError> {
        let (objects, key) = match self {
            Self::Directory(path) => {
                return Directory::new(path)
                    .check_access()
                    .map_err(|error| self.failure("write", &error));
            }
            Self::S3 {
                bucket,
                prefix,
                aws,
            } => (S3Objects::new(bucket, prefix, aws), format!("{area}check")),
        };
        let mut operation = "write";
        let steps = async {
            objects.put(&key, "check".into()).await?;
            operation = "delete";
            objects.delete(&key).await?;
            // Without s3:ListBucket, reading a missing object is denied.
            operation = "look up";
            objects.get(&key, 0).await.map(drop)
        };
        let result = timeout(2 * TIMEOUT, steps)
            .await
            .map_err(io::Error::from)
            .flatten();
        result.map_err(|error| self.failure(operation, &error))
    }
}
