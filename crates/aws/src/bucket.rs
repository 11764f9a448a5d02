//! Sends signed requests to one S3 bucket, from any number of tasks.

use std::time::Duration;

use aws_smithy_types::body::SdkBody;
use bytes::Bytes;
use hookgate_net::error_chain;
use hookgate_process::priority::lower_if_large;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::AwsSettings;
use crate::connector::HyperClient;
use crate::reader::{AwsReader, ReadError};
use crate::s3::{S3, url_of_bucket};
use crate::sigv4::{self, SigningScope};

/// The timeout for connecting, and for obtaining credentials.
const CONNECT: Duration = Duration::from_secs(5);

/// The maximum delay before each retry, in milliseconds.
const DELAYS: [u64; 2] = [50, 400];

/// The size up to which the body of an error is read.
const MAX_ERROR: usize = 64 << 10;

/// A client for one bucket. It loads its configuration at the first request.
pub struct BucketClient {
    bucket: String,
    settings: AwsSettings,
    reader: Mutex<Option<AwsReader>>,
}

impl BucketClient {
    /// Creates a client without any I/O.
    pub fn new(bucket: &str, settings: AwsSettings) -> Self {
        Self {
            bucket: bucket.to_owned(),
            settings,
            reader: Mutex::default(),
        }
    }

    /// Sends a request whose target is relative to the bucket, and retries after temporary failures. The request must be
    /// idempotent, and the caller sets the timeout.
    ///
    /// Returns the response's body, which is cut off once it exceeds `limit` bytes, or `None` if the object or the bucket's
    /// lifecycle configuration does not exist.
    pub async fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> Result<Option<Bytes>, ReadError> {
        let (client, request) = self.signed(request).await?;
        let attempt =
            async || result(exchange(&client, request.clone(), limit.max(MAX_ERROR)).await?);
        for delay in DELAYS {
            match attempt().await {
                Err(error) if error.passes() => {
                    sleep(Duration::from_millis(fastrand::u64(delay / 2..=delay))).await;
                }
                result => return result,
            }
        }
        attempt().await
    }

    async fn signed(
        &self,
        mut request: Request<Bytes>,
    ) -> Result<(HyperClient, Request<Bytes>), ReadError> {
        let (client, time, region, credentials) = {
            let mut reader = self.reader.lock().await;
            let reader = match &mut *reader {
                Some(reader) => reader,
                none => none.insert(Box::pin(AwsReader::new(&self.settings, CONNECT)).await),
            };
            let (client, time) = (reader.http.clone(), reader.now());
            let session = reader.round().await?;
            let region = session.region(None)?.to_owned();
            let url = format!(
                "{}{}",
                url_of_bucket(&session, &self.bucket, &region)?,
                request.uri()
            );
            *request.uri_mut() = url
                .parse()
                .map_err(|_| ReadError::Unfit("the endpoint is not a valid URL".into()))?;
            (client, time, region, session.credentials)
        };
        // The signature covers a digest of the body, which may take many milliseconds.
        let signed = tokio::task::spawn_blocking(move || {
            let scope = SigningScope {
                time,
                region: &region,
                service: S3.kind.name(),
            };
            lower_if_large(request.body().len(), || {
                sigv4::sign(&mut request, credentials, scope, (S3.signing)())
                    .map_err(|error| error_chain(&*error))
            })?;
            Ok((client, request))
        });
        signed
            .await
            .map_err(|error| error.to_string())
            .flatten()
            .map_err(ReadError::refused)
    }
}

async fn exchange(
    client: &HyperClient,
    request: Request<Bytes>,
    limit: usize,
) -> Result<Response<Bytes>, ReadError> {
    let response = client.request(request.map(SdkBody::from)).await;
    let response = response
        .map_err(|error| ReadError::away(format!("S3 is unreachable: {}", error_chain(&error))))?;
    let (head, mut body) = response.into_parts();
    let mut bytes = Vec::with_capacity(
        usize::try_from(body.size_hint().lower()).map_or(limit, |size| size.min(limit)),
    );
    while bytes.len() <= limit
        && let Some(frame) = body.frame().await
    {
        let frame =
            frame.map_err(|_| ReadError::away("the response from S3 was cut off".into()))?;
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    Ok(Response::from_parts(head, bytes.into()))
}

fn result(response: Response<Bytes>) -> Result<Option<Bytes>, ReadError> {
    if response.status().is_success() {
        return Ok(Some(response.into_body()));
    }
    let xml = String::from_utf8_lossy(response.body());
    let element = |name| xml.split_once(name)?.1.split('<').next();
    match (response.status(), element("<Code>")) {
        (StatusCode::NOT_FOUND, Some("NoSuchKey" | "NoSuchLifecycleConfiguration")) => Ok(None),
        (_, Some("NoSuchBucket")) => Err(ReadError::Unfit(
            "the bucket does not exist\nhint: create it, or correct its name".into(),
        )),
        (_, Some("PermanentRedirect")) => Err(ReadError::Unfit(
            "the bucket is in another region\nhint: set `region` to that of the bucket".into(),
        )),
        (status, code) => Err(ReadError::of(status, code, element("<Message>"))),
    }
}
