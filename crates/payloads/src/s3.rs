//! Stores objects below a prefix in S3.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hookgate_aws::AwsSettings;
use hookgate_aws::reader::{AwsReader, ReadError};
use hookgate_aws::s3::{Bucket, S3Error};
use http::{HeaderMap, StatusCode};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::objects::{ListedObject, Objects};

/// The timeout for connecting, and for obtaining credentials.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum delay before each retry, in milliseconds.
const RETRY_DELAYS: [u64; 2] = [50, 400];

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

    /// Runs an idempotent operation, again after temporary failures. Returns `None` if its object does not exist.
    async fn run<T, F>(&self, operation: impl Fn(Bucket) -> F) -> io::Result<Option<T>>
    where
        F: Future<Output = Result<T, S3Error>>,
    {
        let bucket = self.bucket().await.map_err(io::Error::other)?;
        for delay in RETRY_DELAYS {
            match classify(operation(bucket.clone()).await) {
                Err(error) if error.is_transient() => {}
                result => return result.map_err(io::Error::other),
            }
            sleep(Duration::from_millis(fastrand::u64(delay / 2..=delay))).await;
        }
        classify(operation(bucket).await).map_err(io::Error::other)
    }

    /// Returns the XML of the bucket's lifecycle configuration, if it has one.
    pub async fn lifecycle(&self) -> io::Result<Option<Bytes>> {
        self.run(Bucket::lifecycle).await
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
        let put = self.run(|bucket| bucket.put(&key, bytes.clone(), HeaderMap::new()));
        put.await?.ok_or(io::ErrorKind::NotFound.into())
    }

    async fn get(&self, key: &str, limit: usize) -> io::Result<Option<Bytes>> {
        let key = self.full_key(key);
        let object = self.run(|bucket| bucket.get(&key, limit, None)).await?;
        Ok(object.map(|(content, _)| content))
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        let source = self.full_key(from);
        let target = self.full_key(to);
        match self.run(|bucket| bucket.copy(&source, &target)).await {
            Ok(copied) => Ok(copied.is_some()),
            // Some compatible servers report a missing source as an invalid argument.
            Err(error) => self.get(from, 0).await?.map_or(Ok(false), |_| Err(error)),
        }
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        let key = self.full_key(key);
        self.run(|bucket| bucket.delete(&key)).await.map(drop)
    }

    async fn list(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        let prefix = self.full_key(prefix);
        let page = self.run(|bucket| bucket.list(&prefix, token.clone())).await;
        let page = page?.ok_or(io::ErrorKind::NotFound)?;
        let objects = page.result.objects.iter().filter_map(|object| {
            let key = object.location.as_ref().strip_prefix(&self.prefix)?;
            Some(ListedObject {
                key: key.to_owned(),
                size: object.size,
            })
        });
        let next = page.page_token.filter(|token| !token.is_empty());
        Ok((objects.collect(), next))
    }
}
