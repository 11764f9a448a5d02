//! Stores objects below a prefix in S3.

use std::io;
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hookgate_aws_client::AwsSettings;
use hookgate_aws_client::reader::{AwsReader, ReadError};
use hookgate_aws_client::s3::{Bucket, S3Error};
use hookgate_message::MAX_LARGE_BODY;
use http::{HeaderMap, StatusCode};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::objects::{LARGE_PREFIX, ListedObject, Objects, transfer_time};

/// The timeout for connecting, and for obtaining credentials.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum delay before each retry, in milliseconds.
const RETRY_DELAYS_MS: [u64; 2] = [50, 400];

/// The time after which a request is repeated, besides the time for its transfer. S3's performance guide recommends it.
const BASE_HEDGE_DELAY: Duration = Duration::from_secs(2);

/// The lifetime of large bodies in a new bucket. It exceeds the longest retention of a queue and its dead-letter queue.
const EXPIRY_DAYS: u32 = 30;

pub(crate) struct S3Objects {
    bucket: String,
    prefix: String,
    aws: AwsSettings,
    /// Created at the first request.
    reader: Mutex<Option<AwsReader>>,
}

impl S3Objects {
    pub fn new(bucket: &str, prefix: &str, aws: &AwsSettings) -> Self {
        Self {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            aws: aws.clone(),
            reader: Mutex::default(),
        }
    }

    fn full_key(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    async fn bucket(&self) -> Result<Bucket, ReadError> {
        let mut reader = self.reader.lock().await;
        let reader = match &mut *reader {
            Some(reader) => reader,
            none => none.insert(Box::pin(AwsReader::new(&self.aws, CONNECT_TIMEOUT)).await),
        };
        Bucket::new(&reader.session().await?, &self.bucket, None)
    }

    /// Runs an idempotent operation, again after temporary failures. `size` is the most that it transfers. Returns `None` if its
    /// object does not exist.
    async fn run<T, F>(&self, size: usize, operation: impl Fn(Bucket) -> F) -> io::Result<Option<T>>
    where
        F: Future<Output = Result<T, S3Error>>,
    {
        let bucket = self.bucket().await.map_err(io::Error::other)?;
        let hedge_delay = BASE_HEDGE_DELAY + transfer_time(size);
        let attempt = || repeat_if_slow(hedge_delay, || operation(bucket.clone()));
        for delay in RETRY_DELAYS_MS {
            match classify(attempt().await) {
                Err(error) if error.is_transient() => {}
                result => return result.map_err(io::Error::other),
            }
            sleep(Duration::from_millis(fastrand::u64(delay / 2..=delay))).await;
        }
        classify(attempt().await).map_err(io::Error::other)
    }

    /// Returns the XML of the bucket's lifecycle configuration, if it has one.
    pub async fn lifecycle(&self) -> io::Result<Option<Bytes>> {
        self.run(0, Bucket::lifecycle).await
    }

    /// Creates the bucket with a lifecycle rule for large bodies. An existing bucket is left unchanged.
    pub async fn create_bucket(&self) -> io::Result<()> {
        let large = &self.full_key(LARGE_PREFIX);
        let create_if_missing = async |bucket: Bucket| match bucket.clone().list(large, None).await
        {
            Err(error) if matches!(error.code(), Some((_, "NoSuchBucket"))) => {
                bucket.clone().create().await?;
                bucket.expire(large, EXPIRY_DAYS).await
            }
            listed => listed.map(drop),
        };
        let bucket = self.bucket().await.map_err(io::Error::other)?;
        classify(create_if_missing(bucket).await)
            .map(drop)
            .map_err(io::Error::other)
    }
}

/// Sends a second request if the first has no result after `hedge_delay`, and returns the earlier result. The first one continues,
/// so that a server which is always that slow still works.
async fn repeat_if_slow<F: Future>(hedge_delay: Duration, request: impl Fn() -> F) -> F::Output {
    let mut first_request = pin!(request());
    if let Ok(result) = timeout(hedge_delay, &mut first_request).await {
        return result;
    }
    tokio::select! {
        result = first_request => result,
        result = Box::pin(request()) => result,
    }
}

fn classify<T>(result: Result<T, S3Error>) -> Result<Option<T>, ReadError> {
    result.map(Some).or_else(|error| match error.code() {
        Some((StatusCode::NOT_FOUND, "NoSuchKey" | "NoSuchLifecycleConfiguration")) => Ok(None),
        Some((_, "NoSuchBucket")) => Err(ReadError::Unusable(
            "the bucket does not exist\nhint: create it, or correct its name".into(),
        )),
        Some((_, "PermanentRedirect")) => Err(ReadError::Unusable(
            "the bucket is in another region\nhint: set `region` to that of the bucket".into(),
        )),
        _ => Err(error.classify("S3")),
    })
}

#[async_trait]
impl Objects for S3Objects {
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()> {
        let key = self.full_key(key);
        let put = self.run(bytes.len(), |bucket| {
            bucket.put(&key, bytes.clone(), HeaderMap::new())
        });
        put.await?.ok_or(io::ErrorKind::NotFound.into())
    }

    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>> {
        let key = self.full_key(key);
        let object = self
            .run(limit, |bucket| bucket.get(&key, limit, None))
            .await?;
        Ok(object.map(|(content, _)| content))
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        let source = self.full_key(from);
        let target_key = self.full_key(to);
        match self
            .run(MAX_LARGE_BODY, |bucket| bucket.copy(&source, &target_key))
            .await
        {
            Ok(copied) => Ok(copied.is_some()),
            // Some compatible servers report a missing source as an invalid argument.
            Err(error) => self.get(from, 0).await?.map_or(Ok(false), |_| Err(error)),
        }
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        let key = self.full_key(key);
        self.run(0, |bucket| bucket.delete(&key)).await.map(drop)
    }

    async fn list(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        let prefix = self.full_key(prefix);
        let page = self
            .run(0, |bucket| bucket.list(&prefix, token.clone()))
            .await;
        let page = page?.ok_or(io::ErrorKind::NotFound)?;
        let objects = page.result.objects.iter().filter_map(|object| {
            let key = object.location.as_ref().strip_prefix(&self.prefix)?;
            Some(ListedObject {
                key: key.to_owned(),
                size: object.size,
            })
        });
        let next_token = page.page_token.filter(|token| !token.is_empty());
        Ok((objects.collect(), next_token))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_is_repeated_and_the_earlier_result_counts() {
        for (latencies, expected) in [([1, 1], (1, 1)), ([60, 1], (2, 3)), ([3, 3], (2, 3))] {
            let sent_count = Cell::new(0);
            let request = || {
                sleep(Duration::from_secs(
                    latencies[sent_count.replace(sent_count.get() + 1)],
                ))
            };
            let started = Instant::now();
            repeat_if_slow(BASE_HEDGE_DELAY, request).await;
            assert_eq!((sent_count.get(), started.elapsed().as_secs()), expected);
        }
    }
}
