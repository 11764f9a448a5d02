//! Reads a response of the admin listener that is too large for memory, with blocking calls.

use std::io::{self, Read};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_process::admin::AdminToken;
use http::response::Parts;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::{ClientError, ListenerKind, SendError, answer_error, connect, with_token};

/// How long the listener may send nothing. A gateway of an earlier release first finishes compacting its database.
const SILENCE: Duration = Duration::from_secs(300);

/// A response whose body is read as it arrives.
pub struct Download {
    /// The response's status and headers.
    pub head: Parts,
    body: Incoming,
    unread: Bytes,
    runtime: Runtime,
}

impl Download {
    /// Sends a `GET` request and waits for the response head.
    pub fn start(
        runtime: Runtime,
        token: Option<&AdminToken>,
        address: SocketAddr,
        target: &str,
    ) -> Result<Self, ClientError> {
        let request = with_token(Request::get(target), token).header("host", address.to_string());
        let stream = runtime.block_on(connect(ListenerKind::Admin, &[address]))?;
        let response = runtime.block_on(response_head(stream, request));
        let response =
            response.map_err(|error| answer_error(ListenerKind::Admin, address, &*error))?;
        let (head, body) = response.into_parts();
        Ok(Self {
            head,
            body,
            unread: Bytes::new(),
            runtime,
        })
    }
}

async fn response_head(
    stream: TcpStream,
    request: http::request::Builder,
) -> Result<Response<Incoming>, SendError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let response = sender.send_request(request.body(Empty::<Bytes>::new())?);
    // If the connection closes just as hyper queues the request, the request does not fail until the sender is dropped.
    drop(sender);
    Ok(timeout(SILENCE, response).await??)
}

impl Read for Download {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let body = &mut self.body;
            let next = async { timeout(SILENCE, body.frame()).await };
            let Some(frame) = self.runtime.block_on(next)? else {
                return Ok(0);
            };
            let frame = frame.map_err(io::Error::other)?;
            self.unread = frame.into_data().unwrap_or_default();
        }
        let length = into.len().min(self.unread.len());
        into[..length].copy_from_slice(&self.unread.split_to(length));
        Ok(length)
    }
}
