//! Adds key validation, timeouts, logs and metrics to a directory, a bucket or a database.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hookgate_interfaces::payloads::PayloadError;
use hookgate_message::MAX_LARGE_BODY;
use hookgate_process::clock::SystemClock;
use hookgate_process::outage::OutageLog;
use prometheus_client::metrics::counter::Counter;
use tokio::time::{Instant, timeout};

use crate::directory::Directory;
use crate::location::PayloadLocation;
use crate::objects::{ListedObject, Objects, is_valid_key, transfer_time};
use crate::postgres::PostgresObjects;
use crate::s3::S3Objects;

const LOG_TARGET: &str = "hookgate::payloads";

/// The timeout of an operation, besides the time for its transfer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for listing a directory, which is not divided into pages. It is also the maximum for a page in S3.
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
    /// The timeout for a page, for each prefix whose latest listing was slow.
    page_timeouts: Mutex<HashMap<String, Duration>>,
}

fn validate_key(key: &str) -> Result<&str, PayloadError> {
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
            PayloadLocation::Postgres { database, .. } => {
                Box::new(PostgresObjects::new(database.as_deref()))
            }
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
            page_timeouts: Mutex::default(),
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
                let error = self.location.unavailable_error(operation, &cause);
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
            self.objects.put(validate_key(key)?, bytes),
        )
        .await
    }

    /// Returns an object. One that is larger than `limit` bytes counts as altered.
    pub async fn get(&self, key: &str, limit: usize) -> Result<Bytes, PayloadError> {
        match self
            .run(
                "read",
                timeout_for(limit),
                self.objects.get(validate_key(key)?, limit),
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
            self.objects.copy(validate_key(from)?, validate_key(to)?),
        )
        .await
    }

    /// See [`Objects::queued_bytes`].
    pub async fn queued_bytes(&self) -> Result<Vec<(String, u64)>, PayloadError> {
        self.run("list", TIMEOUT, self.objects.queued_bytes()).await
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
        self.run("delete", TIMEOUT, self.objects.delete(validate_key(key)?))
            .await
    }

    /// Deletes a database's large bodies that nothing needs any more.
    pub async fn expire_large(&self) -> Result<(), PayloadError> {
        let timeout = timeout_for(MAX_LARGE_BODY);
        for key in self.run("list", timeout, self.objects.expired()).await? {
            self.run("delete", timeout, self.objects.expire(&key))
                .await?;
        }
        Ok(())
    }

    /// Returns the objects below `prefix`, which ends with a slash, in any order. Those that are written or deleted meanwhile
    /// may or may not be included.
    ///
    /// In a versioned bucket, S3 must skip the delete markers, so a page can be slow at every attempt. After a page has timed
    /// out, the next listing of the prefix therefore waits twice as long. The first listing has the usual timeout, because a
    /// gateway's start waits for it.
    pub async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, PayloadError> {
        validate_key(prefix.trim_end_matches('/'))?;
        let extended_timeout = self.page_timeouts().get(prefix).copied();
        let limit = self
            .location
            .directory()
            .map_or(extended_timeout.unwrap_or(TIMEOUT), |_| WALK_TIMEOUT);
        let mut slowest_page = Duration::ZERO;
        let mut all_objects = Vec::new();
        let mut token = None;
        loop {
            let started_at = Instant::now();
            let result = self
                .run("list", limit, self.objects.list(prefix, token))
                .await;
            slowest_page = slowest_page.max(started_at.elapsed());
            if slowest_page >= limit {
                self.adjust_page_timeout(prefix, slowest_page);
            }
            let (page, next) = result?;
            all_objects.extend(page);
            if next.is_none() {
                self.adjust_page_timeout(prefix, slowest_page);
                return Ok(all_objects);
            }
            token = next;
        }
    }

    fn page_timeouts(&self) -> MutexGuard<'_, HashMap<String, Duration>> {
        self.page_timeouts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives each page of the next listing of `prefix` twice the time of the `slowest` page.
    fn adjust_page_timeout(&self, prefix: &str, slowest: Duration) {
        let limit = (2 * slowest).min(WALK_TIMEOUT);
        if limit > TIMEOUT {
            self.page_timeouts().insert(prefix.to_owned(), limit);
        } else {
            self.page_timeouts().remove(prefix);
        }
    }
}

impl PayloadLocation {
    pub(crate) fn unavailable_error(
        &self,
        operation: &'static str,
        cause: &io::Error,
    ) -> PayloadError {
        PayloadError::Unavailable {
            store: self.to_string(),
            operation,
            cause: cause.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use hookgate_aws_client::AwsSettings;
    use tokio::time::sleep;

    use super::*;
    use crate::objects::{LARGE_PREFIX, SPILL_PREFIX};

    /// An empty bucket that takes 30 seconds to list the spill.
    struct SlowListing;

    #[async_trait]
    impl Objects for SlowListing {
        async fn put(&self, _key: &str, _bytes: Bytes) -> io::Result<()> {
            Ok(())
        }

        async fn get(&self, _key: &str, _limit: usize) -> io::Result<Option<Bytes>> {
            Ok(None)
        }

        async fn copy(&self, _from: &str, _to: &str) -> io::Result<bool> {
            Ok(false)
        }

        async fn delete(&self, _key: &str) -> io::Result<()> {
            Ok(())
        }

        async fn list(
            &self,
            prefix: &str,
            _token: Option<String>,
        ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
            if prefix == SPILL_PREFIX {
                sleep(Duration::from_secs(30)).await;
            }
            Ok((Vec::new(), None))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_listing_that_is_always_slow_eventually_succeeds() {
        let location =
            PayloadLocation::from_s3_url("s3://bucket/prefix", AwsSettings::default()).unwrap();
        let store = PayloadStore::with_objects(location, Box::new(SlowListing), Counter::default());
        for expected in [(false, 5), (false, 10), (false, 20), (true, 30), (true, 30)] {
            let started_at = Instant::now();
            let is_listed = store.list(SPILL_PREFIX).await.is_ok();
            assert_eq!((is_listed, started_at.elapsed().as_secs()), expected);
            // A fast listing of another prefix must not shorten the timeout again.
            store.list(LARGE_PREFIX).await.unwrap();
        }
    }
}
