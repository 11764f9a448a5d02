//! Reads a response of the admin listener that is too large for memory, with blocking calls.

use std::io::{self, Read};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_net::client::endpoint::{Endpoint, RequestError};
use hookgate_process::admin::AdminToken;
use http::Request;
use http::response::Parts;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::{ClientError, ListenerKind, with_token};

/// How long the listener may send nothing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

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
        let endpoint = Endpoint::from(address);
        let response = endpoint.request(with_token(Request::get(target), token), String::new());
        let response = runtime
            .block_on(async { timeout(IDLE_TIMEOUT, response).await })
            .unwrap_or_else(|elapsed| Err(RequestError::Exchange(elapsed.into())))
            .map_err(|error| ClientError::new(ListenerKind::Admin, address, error))?;
        let (head, body) = response.into_parts();
        Ok(Self {
            head,
            body,
            unread: Bytes::new(),
            runtime,
        })
    }
}

impl Read for Download {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let body = &mut self.body;
            let next_frame = async { timeout(IDLE_TIMEOUT, body.frame()).await };
            let Some(frame) = self.runtime.block_on(next_frame)? else {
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
