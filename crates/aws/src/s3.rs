//! Reads an S3 object, and downloads it again only if its ETag has changed.

use http::header::{ETAG, IF_NONE_MATCH};
use http::{HeaderValue, Request, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::endpoint::{Service, bucket_url};
use crate::reader::{AwsService, ReadError, ReadSession, SensitiveResponse};

pub(crate) const S3: AwsService = AwsService {
    kind: Service::S3,
    signing: super::sigv4::s3_settings,
};

/// The characters of an object key that are percent-encoded in the request path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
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
    etag: Option<HeaderValue>,
    /// The bucket's region, if S3 has reported that it differs from the configured region.
    region: Option<String>,
}

enum GetResult {
    Same,
    Changed(SensitiveResponse),
    InRegion(String),
}

impl S3Object {
    /// Parses `BUCKET/KEY`.
    pub fn parse(path: &str) -> Result<Self, ReadError> {
        let (bucket, key) = path.split_once('/').unwrap_or_default();
        let fits = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-._".contains(&b);
        if bucket.is_empty() || key.is_empty() || !bucket.bytes().all(fits) {
            let what = "the S3 location is invalid\nhint: use s3://BUCKET/KEY, with a lower-case bucket name";
            return Err(ReadError::Unfit(what.into()));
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
                GetResult::Changed(mut answer) => {
                    self.etag = answer.headers_mut().remove(ETAG);
                    return Ok(Some(std::mem::take(answer.body_mut())));
                }
                GetResult::InRegion(region) => self.region = Some(region),
            }
        }
        let what =
            "S3 keeps redirecting to another region\nhint: set AWS_REGION to the bucket's region";
        Err(ReadError::Unfit(what.into()))
    }

    async fn get(&self, round: &ReadSession<'_>) -> Result<GetResult, ReadError> {
        let region = round.region(self.region.as_deref())?;
        let bucket = url_of_bucket(round, &self.bucket, region)?;
        let mut request = Request::get(self.url(&bucket));
        if let Some(etag) = &self.etag {
            request = request.header(IF_NONE_MATCH, etag);
        }
        let (request, judge) = (request.body(String::new()), |answer| found(answer, region));
        round.ask(&S3, region, request, judge).await
    }

    fn url(&self, bucket: &str) -> String {
        format!("{bucket}/{}", utf8_percent_encode(&self.key, ESCAPED))
    }
}

pub(crate) fn url_of_bucket(
    round: &ReadSession<'_>,
    bucket: &str,
    region: &str,
) -> Result<String, ReadError> {
    Ok(match round.endpoint(&S3) {
        Some(endpoint) => format!("{endpoint}/{bucket}"),
        None => bucket_url(&round.host(&S3, region)?, bucket),
    })
}

fn found(answer: SensitiveResponse, asked_in: &str) -> Result<GetResult, ReadError> {
    match answer.status() {
        StatusCode::OK => return Ok(GetResult::Changed(answer)),
        StatusCode::NOT_MODIFIED => return Ok(GetResult::Same),
        _ => {}
    }
    let xml = String::from_utf8_lossy(answer.body());
    let element = |name| xml.split_once(name)?.1.split('<').next();
    let region = answer.headers().get("x-amz-bucket-region");
    let region = region.and_then(|value| value.to_str().ok());
    match (region.or(element("<Region>")), element("<Code>")) {
        (Some(region), _) if region != asked_in => Ok(GetResult::InRegion(region.to_owned())),
        (_, Some(code @ ("NoSuchKey" | "NoSuchBucket"))) => Err(ReadError::Unfit(format!(
            "there is no such object ({code})\nhint: check the bucket and the key, which are case-sensitive"
        ))),
        (_, code) => {
            let error = ReadError::of(answer.status(), code, element("<Message>"));
            Err(match (error, code) {
                (ReadError::Failed(denial), Some("AccessDenied")) => ReadError::Unfit(format!(
                    "{denial}\nhint: check that the object exists and that this process's IAM role is allowed \
                     s3:GetObject; without s3:ListBucket, S3 also reports a missing object as AccessDenied"
                )),
                (error, _) => error,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_a_label_of_the_host_where_it_can_be() {
        let url = |path| {
            let object = S3Object::parse(path).unwrap();
            object.url(&bucket_url("s3.host", &object.bucket))
        };
        assert_eq!(
            url("b/a b/ä+?.toml"),
            "https://b.s3.host/a%20b/%C3%A4%2B%3F.toml"
        );
        assert_eq!(url("b.c/k"), "https://s3.host/b.c/k");
    }

    #[test]
    fn what_names_no_object_is_refused_with_the_form() {
        for path in ["", "b", "b/", "/k", "Bucket/k", "host#/k"] {
            let said = S3Object::parse(path).unwrap_err().to_string();
            assert!(said.contains("s3://BUCKET/KEY"), "{path}");
        }
    }

    #[test]
    fn a_denial_says_that_the_object_may_be_missing() {
        let error = |code: &str| {
            let xml = format!("<Error><Code>{code}</Code><Message>No</Message></Error>");
            let mut answer = SensitiveResponse::new(xml.into_bytes().into());
            *answer.status_mut() = StatusCode::FORBIDDEN;
            found(answer, "us-east-1").err().unwrap().to_string()
        };
        let denied = error("AccessDenied");
        assert!(denied.starts_with("AccessDenied: No\nhint: "), "{denied}");
        assert!(denied.contains("missing object"), "{denied}");
        assert!(error("SignatureDoesNotMatch").contains("clock"));
    }
}
