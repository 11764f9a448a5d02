//! The listener for consumers: the protocol of SQS (AWS JSON 1.0) on the queues of this process, so that a consumer of
//! SQS works on them unchanged.
//!
//! Every request is signed with an access key, or it learns nothing. Messages come out; nothing goes in: sending is the
//! gateway's alone. What a request may hold is bounded before it is read, and a receive that waits ends when the gateway
//! stops. This file authenticates and dispatches; what each operation does stands in `operations`.

pub mod access_secret;
mod error;
mod message;
mod operations;
mod signature;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use hookgate_process::clock::SharedClock;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{MemoryAccount, RequestHandler, closing};
use crate::queue::consume::Consume;
use crate::telemetry::SharedTelemetry;
use error::SqsError;
use operations::SqsCall;
use signature::Signer;

pub use operations::queue_url;
pub use signature::{AccessKeys, key_id};

/// The largest body of a request, in bytes: ten receipt handles or the names of all attributes are far smaller.
const MAX_BODY: usize = 256 << 10;

/// How long a body may take to arrive.
const BODY: Duration = Duration::from_secs(10);

/// Bodies that are read and verified at once: with [`MAX_BODY`], 16 MiB at most before anybody has proved anything.
const AT_ONCE: usize = 64;

/// What an operation's name begins with in the header `x-amz-target`.
const TARGET: &str = "AmazonSQS.";

/// The consumers' listener.
pub struct SqsHandler<C> {
    queues: Arc<C>,
    keys: Arc<ArcSwap<AccessKeys>>,
    clock: SharedClock,
    /// What its own URLs begin with.
    scheme: &'static str,
    telemetry: SharedTelemetry,
    reading: Semaphore,
    stop: CancellationToken,
}

impl<C: Consume> SqsHandler<C> {
    /// Makes a listener on these queues for who has one of these keys.
    pub fn new(
        queues: Arc<C>,
        keys: Arc<ArcSwap<AccessKeys>>,
        clock: SharedClock,
        telemetry: SharedTelemetry,
        is_tls: bool,
    ) -> Self {
        Self {
            queues,
            keys,
            clock,
            scheme: if is_tls { "https" } else { "http" },
            telemetry,
            reading: Semaphore::new(AT_ONCE),
            stop: CancellationToken::new(),
        }
    }

    /// Returns what ends every receive that waits.
    pub fn stop(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Reads a request's body and finds out who asks.
    async fn authenticate(
        &self,
        head: &Parts,
        body: Incoming,
    ) -> Result<(Bytes, Signer), SqsError> {
        // Before a byte of it is read: who names no access key of these costs nothing.
        signature::names_key(head, &self.keys.load())?;
        // Never closed.
        let _reading = self.reading.acquire().await;
        let body = read(body).await?;
        let signer = signature::verify(head, &body, &self.keys.load(), self.clock.wall_ms())?;
        Ok((body, signer))
    }

    async fn answer(&self, head: Parts, body: Incoming) -> Result<Value, SqsError> {
        let (body, signer) = self
            .authenticate(&head, body)
            .await
            .inspect_err(|refusal| {
                self.telemetry.consumer_request("unknown", refusal.code);
            })?;
        let target = head.headers.get("x-amz-target");
        let target = target.and_then(|target| target.to_str().ok()?.strip_prefix(TARGET));
        let operation = target.filter(|_| head.method == Method::POST);
        let operation = operation.ok_or_else(SqsError::unknown_operation)?;
        tracing::debug!(consumer = signer.id, operation, "a consumer asks");
        let call = SqsCall {
            queues: &*self.queues,
            base: format!("{}://{}", self.scheme, signature::host(&head)),
            region: signer.region,
            telemetry: &self.telemetry,
            stop: &self.stop,
        };
        let answer = call.answer(operation, &body).await;
        let code = answer
            .as_ref()
            .map_or_else(|refusal| refusal.code, |_| "ok");
        self.telemetry
            .consumer_request(operations::known(operation), code);
        answer
    }
}

async fn read(body: Incoming) -> Result<Bytes, SqsError> {
    let read = timeout(BODY, Limited::new(body, MAX_BODY).collect()).await;
    match read {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(SqsError::too_large(MAX_BODY)),
        Ok(Err(_)) | Err(_) => Err(SqsError::malformed("The request's body did not arrive.")),
    }
}

/// Writes an answer in the form of AWS JSON 1.0, with an id of its own.
fn json(body: &Value) -> Response<Full<Bytes>> {
    let mut answer = Response::new(Full::from(body.to_string()));
    let headers = answer.headers_mut();
    let json = HeaderValue::from_static("application/x-amz-json-1.0");
    headers.insert(header::CONTENT_TYPE, json);
    let id = uuid::Uuid::new_v4().to_string();
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert("x-amzn-requestid", id);
    }
    answer
}

impl<C: Consume> RequestHandler for SqsHandler<C> {
    type Body = Full<Bytes>;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &Arc<MemoryAccount>,
    ) -> Response<Full<Bytes>> {
        let (head, body) = request.into_parts();
        let version = head.version;
        match self.answer(head, body).await {
            Ok(answer) => json(&answer),
            // Its body may not have been read.
            Err(refusal) => closing(refusal.answer(), version, true),
        }
    }
}
