//! Reads an S3 object, and downloads it again only if its ETag has changed.

use bytes::Bytes;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::Bucket;
use super::error::S3Error;
use crate::reader::{MAX_RESPONSE_MIB, ReadError, ReadSession};

/// The characters of an object key that are percent-encoded in the request path.
const ESCAPED_CHARS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The location of an S3 object, with the ETag and region from earlier responses.
#[derive(Debug)]
pub struct S3Object {
    bucket: String,
    key: String,
    etag: Option<String>,
    /// The bucket's region, if S3 has reported that it differs from the configured region.
    region: Option<String>,
}

enum GetResult {
    Same,
    Changed(Bytes, Option<String>),
    InRegion(String),
}

impl S3Object {
    /// Parses `BUCKET/KEY`.
    pub fn parse(path: &str) -> Result<Self, ReadError> {
        let (bucket, key) = path.split_once('/').unwrap_or_default();
        let is_bucket_name_byte =
            |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-._".contains(&b);
        if bucket.is_empty() || key.is_empty() || !bucket.bytes().all(is_bucket_name_byte) {
            let message = "the S3 location is invalid\nhint: use s3://BUCKET/KEY, with a lower-case bucket name";
            return Err(ReadError::Unusable(message.into()));
        }
        Ok(Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            etag: None,
            region: None,
        })
    }

    /// Returns the object's content, or `None` if it has not changed since the last successful read.
    pub async fn read(&mut self, round: &ReadSession<'_>) -> Result<Option<Vec<u8>>, ReadError> {
        for _ in 0..2 {
            match self.get(round).await? {
                GetResult::Same => return Ok(None),
                GetResult::Changed(content, etag) => {
                    self.etag = etag.filter(|etag| !etag.is_empty());
                    return Ok(Some(content.into()));
                }
                GetResult::InRegion(region) => self.region = Some(region),
            }
        }
        let message =
            "S3 keeps redirecting to another region\nhint: set AWS_REGION to the bucket's region";
        Err(ReadError::Unusable(message.into()))
    }

    async fn get(&self, session: &ReadSession<'_>) -> Result<GetResult, ReadError> {
        let mut bucket = Bucket::new(session, &self.bucket, self.region.as_deref())?;
        let (url, name) = self.directory_and_name(&bucket.url);
        bucket.url = url;
        let limit = MAX_RESPONSE_MIB << 20;
        let get_from_host =
            async |host: &str| match bucket.clone().get(name, limit, self.etag.clone()).await {
                Ok((content, _)) if content.len() > limit => Err(ReadError::too_large()),
                Ok((content, etag)) => Ok(Ok(GetResult::Changed(content, etag))),
                Err(error @ S3Error::Rejected { .. }) => Ok(classify(&error, &bucket.region)),
                Err(error) => Err(error.classify(host)),
            };
        session.retry(&bucket.url, get_from_host).await
    }

    /// Returns the URL of the object's directory, and the rest of the key. A key may have empty parts, which
    /// `object_store` accepts only in a URL.
    fn directory_and_name(&self, bucket_url: &str) -> (String, &str) {
        let Some((directory, name)) = self.key.rsplit_once('/') else {
            return (bucket_url.to_owned(), &self.key);
        };
        let directory = utf8_percent_encode(directory, ESCAPED_CHARS);
        (format!("{bucket_url}/{directory}"), name)
    }
}

fn classify(error: &S3Error, requested_region: &str) -> Result<GetResult, ReadError> {
    if let S3Error::Rejected { status, region, .. } = error {
        if *status == StatusCode::NOT_MODIFIED {
            return Ok(GetResult::Same);
        }
        if let Some(region) = region.clone().filter(|region| region != requested_region) {
            return Ok(GetResult::InRegion(region));
        }
    }
    Err(match (error.classify("S3"), error.code()) {
        (_, Some((_, code @ ("NoSuchKey" | "NoSuchBucket")))) => ReadError::Unusable(format!(
            "there is no such object ({code})\nhint: check the bucket and the key, which are case-sensitive"
        )),
        (ReadError::Failed(denial), Some((_, "AccessDenied"))) => ReadError::Unusable(format!(
            "{denial}\nhint: check that the object exists and that this process's IAM role is allowed \
             s3:GetObject; without s3:ListBucket, S3 also reports a missing object as AccessDenied"
        )),
        (error, _) => error,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoint::bucket_url;

    #[test]
    fn virtual_hosted_urls_are_used_where_possible() {
        let url = |path| {
            let object = S3Object::parse(path).unwrap();
            let (url, name) = object.directory_and_name(&bucket_url("s3.host", &object.bucket));
            format!("{url}/{name}")
        };
        assert_eq!(
            url("b/a b//ä+?/k"),
            "https://b.s3.host/a%20b//%C3%A4%2B%3F/k"
        );
        assert_eq!(url("b.c/k"), "https://s3.host/b.c/k");
    }

    #[test]
    fn an_invalid_location_is_rejected_with_the_expected_format() {
        for path in ["", "b", "b/", "/k", "Bucket/k", "host#/k"] {
            let message = S3Object::parse(path).unwrap_err().to_string();
            assert!(message.contains("s3://BUCKET/KEY"), "{path}");
        }
    }

    #[test]
    fn a_denial_says_that_the_object_may_be_missing() {
        let error = |code: &str| {
            let xml = format!("<Error><Code>{code}</Code><Message>No</Message></Error>");
            let error = S3Error::rejected(StatusCode::FORBIDDEN, None, &xml);
            classify(&error, "us-east-1").err().unwrap().to_string()
        };
        let access_denied = error("AccessDenied");
        assert!(
            access_denied.starts_with("AccessDenied: No\nhint: "),
            "{access_denied}"
        );
        assert!(access_denied.contains("missing object"), "{access_denied}");
        assert!(error("SignatureDoesNotMatch").contains("clock"));
    }
}
