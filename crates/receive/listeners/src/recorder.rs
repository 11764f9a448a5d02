//! A recording proxy in front of a gateway. It forwards each request unchanged, and passes the request and the
//! gateway's response to an observer before it responds.
//!
//! The sender receives the gateway's response, so a 2xx status carries the gateway's usual guarantee. If the gateway
//! does not respond, the sender receives 503.

use std::sync::Arc;

use bytes::Bytes;
use hookgate_ingest::outcome::Outcome;
use hookgate_net::client::endpoint::{BufferedResponse, Endpoint};
use hookgate_net::limits::ConnectionLimits;
use hookgate_process::clock::{Clock as _, SystemClock};
use http::header::{self, HeaderName};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::client::{self, ClientError};
use super::response_body::{ResponseBody, build_response};
use super::{ConnectionInfo, RequestHandler, close_if_body_unread};

/// The maximum number of requests held in memory. Further requests wait.
const MAX_BUFFERED_REQUESTS: usize = 32;

/// The hop-by-hop headers, which apply to a single connection and are not forwarded.
const HOP_BY_HOP_HEADERS: [HeaderName; 7] = [
    header::CONNECTION,
    header::EXPECT,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    HeaderName::from_static("keep-alive"),
];

/// A forwarded request and the gateway's response to it.
pub struct Exchange {
    /// When the request arrived, in milliseconds since the Unix epoch.
    pub received_at: u64,
    /// The request method.
    pub method: Method,
    /// The path and query of the request.
    pub target: String,
    /// The request headers, without hop-by-hop headers.
    pub headers: HeaderMap,
    /// The request body.
    pub body: Bytes,
    /// The gateway's response, or the reason why there was none.
    pub reply: Result<BufferedResponse, ClientError>,
}

/// A notification from a [`Recorder`] to its observer.
pub enum RecorderEvent {
    /// A request was forwarded. The client gets its response only after the observer drops the `oneshot::Sender`.
    Passed(Box<Exchange>, oneshot::Sender<()>),
    /// A request was not forwarded because its body was too large or too slow. Contains its path and the response
    /// status.
    Unread(String, u16),
}

/// The request handler of the recording proxy.
pub struct Recorder {
    to: Endpoint,
    limits: ConnectionLimits,
    permits: Arc<Semaphore>,
    seen: mpsc::Sender<RecorderEvent>,
}

impl Recorder {
    /// Creates a recorder that forwards to the gateway at `to`. Also returns the receiver of the recorder's
    /// notifications.
    pub fn new(to: Endpoint, limits: ConnectionLimits) -> (Self, mpsc::Receiver<RecorderEvent>) {
        let (seen, shown) = mpsc::channel(MAX_BUFFERED_REQUESTS);
        let permits = Arc::new(Semaphore::new(MAX_BUFFERED_REQUESTS));
        let recorder = Self {
            to,
            limits,
            permits,
            seen,
        };
        (recorder, shown)
    }

    async fn read(&self, body: Incoming) -> Result<Bytes, Outcome> {
        let collect_body = Limited::new(body, self.limits.max_body).collect();
        match timeout(self.limits.body_timeout, collect_body).await {
            Ok(Ok(whole)) => Ok(whole.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Outcome::TooLarge),
            _ => Err(Outcome::TooSlow),
        }
    }

    async fn forward_request(
        self: Arc<Self>,
        head: Parts,
        body: Bytes,
        _permit: Option<OwnedSemaphorePermit>,
    ) -> Option<Response<ResponseBody>> {
        let received_at = SystemClock.wall_ms();
        let target = head.uri.path_and_query().map_or("/", |it| it.as_str());
        let mut headers = end_to_end(head.headers);
        // HTTP/2 sends the host in `:authority` instead of a `Host` header.
        let host = head.uri.authority().map(http::uri::Authority::as_str);
        if let Some(host) = host.and_then(|host| HeaderValue::from_str(host).ok()) {
            headers.entry(header::HOST).or_insert(host);
        }
        let reply = client::deliver(&self.to, &head.method, target, &headers, body.clone()).await;
        let response = reply.as_ref().ok().map(|reply| {
            let mut response = Response::new(reply.body.clone().into());
            *response.status_mut() = reply.status;
            *response.headers_mut() = end_to_end(reply.headers.clone());
            response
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
        response
    }
}

fn end_to_end(mut headers: HeaderMap) -> HeaderMap {
    for name in HOP_BY_HOP_HEADERS {
        headers.remove(name);
    }
    headers
}

impl RequestHandler for Recorder {
    type Body = ResponseBody;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &ConnectionInfo,
    ) -> Response<ResponseBody> {
        let local_response =
            |outcome: Outcome| build_response(outcome.into_response(None), uuid::Uuid::nil());
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok();
        let (head, body) = request.into_parts();
        let body = match self.read(body).await {
            Ok(body) => body,
            Err(outcome) => {
                let reply = local_response(outcome);
                let unread_event =
                    RecorderEvent::Unread(head.uri.path().into(), reply.status().as_u16());
                let _ = self.seen.send(unread_event).await;
                return close_if_body_unread(reply, head.version, true);
            }
        };
        // Forward in a separate task, so that a request that reached the gateway is recorded even if the client
        // disconnects.
        let forward_result =
            tokio::spawn(Arc::clone(self).forward_request(head, body, permit)).await;
        let reply = forward_result.ok().flatten();
        reply.unwrap_or_else(|| local_response(Outcome::Unavailable))
    }
}
