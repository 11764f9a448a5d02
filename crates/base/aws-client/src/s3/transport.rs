//! Signs and sends the requests of `object_store`.
//!
//! The library's own signer would hash large bodies on the runtime's threads. Unsuccessful responses never reach the
//! library, because its errors quote the whole body and do not distinguish a missing bucket from a missing key.

use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;
use data_encoding::BASE64;
use hookgate_net::error_chain;
use hookgate_process::priority::lower_if_large;
use http::header::{CONTENT_LENGTH, ETAG};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use md5::{Digest as _, Md5};
use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::Bucket;
use super::error::S3Error;
use crate::endpoint::Service;
use crate::sigv4::{self, SigningScope};

/// The size up to which the body of an error is read.
const MAX_ERROR_BYTES: usize = 64 << 10;

/// The maximum size of an XML response. A page of a listing has up to 1,000 keys of up to 1,024 bytes.
const MAX_XML_BYTES: usize = 4 << 20;

#[derive(Clone)]
pub(super) struct Transport {
    bucket: Bucket,
    /// Additional request headers.
    pub headers: HeaderMap,
    /// Whether to send `Content-MD5`. A bucket with Object Lock requires a checksum, and some compatible stores reject the newer
    /// `x-amz-checksum-*` headers.
    pub sends_checksum: bool,
    /// The size after which a response's body is cut off.
    pub limit: usize,
    /// Validates the body of a successful response before the library parses it.
    pub prepare_body: fn(Bytes) -> Result<Bytes, S3Error>,
}

impl Transport {
    pub fn new(bucket: Bucket) -> Self {
        Self {
            bucket,
            headers: HeaderMap::new(),
            sends_checksum: false,
            limit: MAX_XML_BYTES,
            prepare_body: Ok,
        }
    }

    /// Creates a store that sends through this transport. This does no I/O.
    pub fn store(self) -> Result<AmazonS3, S3Error> {
        if self.bucket.url.parse::<Uri>().is_err() {
            return Err(S3Error::Invalid("the endpoint is not a valid URL".into()));
        }
        let builder = AmazonS3Builder::new()
            .with_bucket_name(&self.bucket.name)
            .with_endpoint(&self.bucket.url)
            // The URL already names the bucket.
            .with_virtual_hosted_style_request(true)
            .with_disable_bulk_delete(true)
            .with_skip_signature(true);
        Ok(builder.with_http_connector(self).build()?)
    }

    async fn sign(&self, mut request: Request<Bytes>) -> Result<Request<Bytes>, S3Error> {
        let bucket = self.bucket.clone();
        let sends_checksum = self.sends_checksum;
        // The signature covers a digest of the body, which may take many milliseconds.
        let signing_task = tokio::task::spawn_blocking(move || {
            let scope = SigningScope {
                time: bucket.time,
                region: &bucket.region,
                service: Service::S3.name(),
            };
            lower_if_large(request.body().len(), || {
                if sends_checksum {
                    let checksum = BASE64.encode(&Md5::digest(request.body()));
                    let checksum = HeaderValue::try_from(checksum).map_err(S3Error::invalid)?;
                    request.headers_mut().insert("content-md5", checksum);
                }
                sigv4::sign(
                    &mut request,
                    bucket.credentials,
                    scope,
                    sigv4::s3_settings(),
                )
                .map_err(|error| S3Error::Invalid(error_chain(&*error)))
            })?;
            Ok(request)
        });
        signing_task.await.map_err(S3Error::invalid)?
    }

    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, S3Error> {
        let response = (self.bucket.send)(self.sign(request).await?).await;
        let response = response.map_err(|error| S3Error::Unreachable(error_chain(&error)))?;
        let (head, mut body) = response.into_parts();
        let limit = self.limit.max(MAX_ERROR_BYTES);
        let size = usize::try_from(body.size_hint().lower()).unwrap_or(limit);
        let mut bytes = Vec::with_capacity(size.min(limit));
        while bytes.len() <= limit
            && let Some(frame) = body.frame().await
        {
            let frame = frame.map_err(|_| S3Error::CutOff)?;
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
        if !head.status.is_success() {
            let region = head.headers.get("x-amz-bucket-region");
            let region = region.and_then(|value| value.to_str().ok());
            let xml = String::from_utf8_lossy(&bytes);
            return Err(S3Error::rejected(head.status, region, &xml));
        }
        let body = (self.prepare_body)(bytes.into())?;
        Ok(Response::from_parts(head, body))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        head.headers.extend(self.headers.clone());
        if head.method == Method::PUT {
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        let response = self.send(Request::from_parts(head, body)).await;
        // The library does not retry this kind of error.
        let response = response.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        // The library requires these two headers, which compatible servers may omit, and fails on unusual other ones.
        let (mut head, body) = response.into_parts();
        let etag = head
            .headers
            .remove(ETAG)
            .unwrap_or(HeaderValue::from_static(""));
        head.headers = HeaderMap::from_iter([(ETAG, etag), (CONTENT_LENGTH, body.len().into())]);
        Ok(Response::from_parts(head, body.into()))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}
