//! The SQS-compatible listener. It serves the embedded queues over the SQS protocol (AWS JSON 1.0), so that SQS
//! consumers work without changes. It also answers S3's `GetObject` for the bodies of large events.
//!
//! Every request must be signed with an access key. Consumers can receive messages but cannot send any, because only
//! the gateway writes to the queues. The size of a request is limited before it is read, and long polls end when the
//! gateway stops. This file authenticates and dispatches requests, and `operations` implements them.

pub mod access_secret;
mod error;
mod message;
mod operations;
mod query_protocol;
mod signature;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use error::SqsError;
use hookgate_interfaces::queue::consume::Consume;
use hookgate_payloads::PayloadStore;
use hookgate_process::clock::SharedClock;
use hookgate_process::outage::OutageLog;
use hookgate_telemetry::SharedTelemetry;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body as _, Incoming};
use operations::SqsCall;
pub use operations::queue_url;
use serde_json::Value;
pub use signature::AccessKeys;
use signature::Signer;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::objects::{ObjectServer, s3_error};
use super::{ConnectionInfo, RequestHandler, close_if_body_unread};

/// The maximum size of a request body, in bytes. Ten receipt handles, or the names of all attributes, need far less.
const MAX_BODY_BYTES: usize = 256 << 10;

/// The time limit for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of bodies that are read and verified concurrently. Together with [`MAX_BODY_BYTES`], this limits the
/// memory used by unauthenticated requests to 16 MiB.
const MAX_BUFFERED_REQUESTS: usize = 64;

/// The prefix of the operation name in the `x-amz-target` header.
const TARGET_PREFIX: &str = "AmazonSQS.";

/// The request handler of the SQS-compatible listener.
pub struct SqsHandler<C> {
    queues: Arc<C>,
    objects: ObjectServer,
    keys: Arc<ArcSwap<AccessKeys>>,
    clock: SharedClock,
    /// The scheme of the queue URLs in responses: `http` or `https`.
    scheme: &'static str,
    telemetry: SharedTelemetry,
    outage: OutageLog,
    reading: Semaphore,
    stop: CancellationToken,
}

impl<C: Consume> SqsHandler<C> {
    /// Creates a handler that serves `queues` to clients that sign with one of `keys`.
    pub fn new(
        queues: Arc<C>,
        payloads: Option<Arc<PayloadStore>>,
        keys: Arc<ArcSwap<AccessKeys>>,
        clock: SharedClock,
        telemetry: SharedTelemetry,
        is_tls: bool,
    ) -> Self {
        Self {
            queues,
            objects: ObjectServer::new(payloads),
            keys,
            outage: OutageLog::new(Arc::clone(&clock)),
            clock,
            scheme: if is_tls { "https" } else { "http" },
            telemetry,
            reading: Semaphore::new(MAX_BUFFERED_REQUESTS),
            stop: CancellationToken::new(),
        }
    }

    /// Returns a token that ends all long polls when it is cancelled.
    pub fn stop(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Reads the request body and verifies the signature. Returns the body and the signer.
    async fn authenticate(
        &self,
        head: &Parts,
        body: Incoming,
    ) -> Result<(Bytes, Signer), SqsError> {
        // Check the access key id first, so that no body is read for a client without a known id.
        signature::check_access_key_id(head, &self.keys.load())?;
        // `acquire` cannot fail, because the semaphore is never closed.
        let _reading = self.reading.acquire().await;
        let body = read(body).await?;
        let signer = signature::verify(head, &body, &self.keys.load(), self.clock.wall_ms())?;
        Ok((body, signer))
    }

    async fn get_object(&self, head: &Parts) -> Response<Full<Bytes>> {
        let verify_result = signature::verify(head, b"", &self.keys.load(), self.clock.wall_ms());
        if let Err(error) = verify_result {
            self.telemetry.count_consumer_request("unknown", error.code);
            return s3_error(StatusCode::FORBIDDEN, error.code, &error.message);
        }
        // A client that downloads in parts would take the whole object for each of them.
        if head.headers.contains_key(header::RANGE) {
            return s3_error(
                StatusCode::NOT_IMPLEMENTED,
                "NotImplemented",
                "ranges are not supported",
            );
        }
        self.objects
            .get(head.uri.path().trim_start_matches('/'))
            .await
    }

    async fn respond(&self, head: Parts, body: Incoming) -> Result<Value, SqsError> {
        let (body, signer) = self.authenticate(&head, body).await.inspect_err(|error| {
            self.telemetry.count_consumer_request("unknown", error.code);
        })?;
        let target = head.headers.get("x-amz-target");
        let target = target.and_then(|target| target.to_str().ok()?.strip_prefix(TARGET_PREFIX));
        let operation = target.filter(|_| head.method == Method::POST);
        let operation = operation.ok_or_else(SqsError::unknown_operation)?;
        tracing::debug!(consumer = signer.id, operation, "consumer request");
        let call = SqsCall {
            queues: &*self.queues,
            base: format!("{}://{}", self.scheme, signature::host(&head)),
            region: signer.region,
            telemetry: &self.telemetry,
            stop: &self.stop,
        };
        let response = call.respond(operation, &body).await;
        error::log_outage(&self.outage, operation, &response);
        let code = response.as_ref().map_or_else(|error| error.code, |_| "ok");
        self.telemetry
            .count_consumer_request(operations::operation_label(operation), code);
        response
    }
}

async fn read(body: Incoming) -> Result<Bytes, SqsError> {
    let read_result = timeout(BODY_TIMEOUT, Limited::new(body, MAX_BODY_BYTES).collect()).await;
    match read_result {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            Err(SqsError::too_large(MAX_BODY_BYTES))
        }
        Ok(Err(_)) | Err(_) => Err(SqsError::malformed("The request's body did not arrive.")),
    }
}

/// Builds an AWS JSON 1.0 response with a new request id.
fn json_response(body: &Value) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body.to_string()));
    let headers = response.headers_mut();
    let json = HeaderValue::from_static("application/x-amz-json-1.0");
    headers.insert(header::CONTENT_TYPE, json);
    let id = uuid::Uuid::new_v4().to_string();
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

impl<C: Consume> RequestHandler for SqsHandler<C> {
    type Body = Full<Bytes>;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &ConnectionInfo,
    ) -> Response<Full<Bytes>> {
        let (head, body) = request.into_parts();
        if signature::is_for_s3(&head) {
            return close_if_body_unread(
                self.get_object(&head).await,
                head.version,
                !body.is_end_stream(),
            );
        }
        let version = head.version;
        let reads_xml = query_protocol::is_used_by(&head);
        match self.respond(head, body).await {
            Ok(response) => json_response(&response),
            // After an error, the request body may be unread.
            Err(error) if reads_xml => close_if_body_unread(error.xml_response(), version, true),
            Err(error) => close_if_body_unread(error.to_response(), version, true),
        }
    }
}
