//! A listener in front of a gateway: each request goes on as it came, and is shown to somebody before it is answered.
//!
//! The answer is the gateway's, so a 2xx is its promise. Without one it is 503.

use std::sync::Arc;

use bytes::Bytes;
use hookgate_process::clock::{Clock as _, SystemClock};
use http::header::{self, HeaderName};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::client::{self, BufferedResponse, ClientError, Endpoint};
use super::response_body::{ResponseBody, response};
use super::{ConnectionLimits, MemoryAccount, RequestHandler, closing};
use crate::outcome::Outcome;

/// The most requests that are in memory at once. Others wait.
const AT_ONCE: usize = 32;

/// The headers that say how bytes travel on one connection.
const OF_CONNECTION: [HeaderName; 7] = [
    header::CONNECTION,
    header::EXPECT,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    HeaderName::from_static("keep-alive"),
];

/// A request as it came, and what the gateway answered.
pub struct Exchange {
    /// When it came, in ms since 1970.
    pub received_at: u64,
    /// Its method.
    pub method: Method,
    /// Its path and query.
    pub target: String,
    /// Its headers, without those of the connection.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Bytes,
    /// The gateway's answer.
    pub reply: Result<BufferedResponse, ClientError>,
}

/// What a recorder has seen.
pub enum RecorderEvent {
    /// A request that went on. Its sender waits until the second part is dropped.
    Passed(Box<Exchange>, oneshot::Sender<()>),
    /// A request to this path whose body was too large or too slow, and its answer's status.
    Unread(String, u16),
}

/// The listener's handler.
pub struct Recorder {
    to: Endpoint,
    limits: ConnectionLimits,
    places: Arc<Semaphore>,
    seen: mpsc::Sender<RecorderEvent>,
}

impl Recorder {
    /// Makes one for the gateway at `to`, and returns with it what it will see.
    pub fn new(to: Endpoint, limits: ConnectionLimits) -> (Self, mpsc::Receiver<RecorderEvent>) {
        let (seen, shown) = mpsc::channel(AT_ONCE);
        let places = Arc::new(Semaphore::new(AT_ONCE));
        let recorder = Self {
            to,
            limits,
            places,
            seen,
        };
        (recorder, shown)
    }

    async fn read(&self, body: Incoming) -> Result<Bytes, Outcome> {
        let whole = Limited::new(body, self.limits.max_body).collect();
        match timeout(self.limits.body_timeout, whole).await {
            Ok(Ok(whole)) => Ok(whole.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Outcome::TooLarge),
            _ => Err(Outcome::TooSlow),
        }
    }

    async fn pass(
        self: Arc<Self>,
        head: Parts,
        body: Bytes,
        _place: Option<OwnedSemaphorePermit>,
    ) -> Option<Response<ResponseBody>> {
        let received_at = SystemClock.wall_ms();
        let target = head.uri.path_and_query().map_or("/", |it| it.as_str());
        let mut headers = end_to_end(head.headers);
        // HTTP/2 has it in the place of the header.
        let host = head.uri.authority().map(http::uri::Authority::as_str);
        if let Some(host) = host.and_then(|host| HeaderValue::from_str(host).ok()) {
            headers.entry(header::HOST).or_insert(host);
        }
        let reply = client::deliver(&self.to, &head.method, target, &headers, body.clone()).await;
        let answer = reply.as_ref().ok().map(|reply| {
            let mut answer = Response::new(reply.body.clone().into());
            *answer.status_mut() = reply.status;
            *answer.headers_mut() = end_to_end(reply.headers.clone());
            answer
        });
        let exchange = Exchange {
            received_at,
            method: head.method,
            target: target.into(),
            headers,
            body,
            reply,
        };
        let (done, shown) = oneshot::channel();
        let _ = self
            .seen
            .send(RecorderEvent::Passed(exchange.into(), done))
            .await;
        let _ = shown.await;
        answer
    }
}

fn end_to_end(mut headers: HeaderMap) -> HeaderMap {
    for name in OF_CONNECTION {
        headers.remove(name);
    }
    headers
}

impl RequestHandler for Recorder {
    type Body = ResponseBody;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &Arc<MemoryAccount>,
    ) -> Response<ResponseBody> {
        let own = |outcome: Outcome| response(outcome.answer(None), uuid::Uuid::nil());
        let place = Arc::clone(&self.places).acquire_owned().await.ok();
        let (head, body) = request.into_parts();
        let body = match self.read(body).await {
            Ok(body) => body,
            Err(outcome) => {
                let answer = own(outcome);
                let unread =
                    RecorderEvent::Unread(head.uri.path().into(), answer.status().as_u16());
                let _ = self.seen.send(unread).await;
                return closing(answer, head.version, true);
            }
        };
        // A task of its own: what the gateway took is recorded, even if its sender has left.
        let passed = tokio::spawn(Arc::clone(self).pass(head, body, place)).await;
        let answer = passed.ok().flatten();
        answer.unwrap_or_else(|| own(Outcome::Unavailable))
    }
}
