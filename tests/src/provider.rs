//! A simulated provider that delivers webhooks over HTTP, reuses its connection, and retries like a real one.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// A signed request that can be sent any number of times.
#[derive(Debug, Clone)]
pub struct Signed {
    /// The HTTP method.
    pub method: String,
    /// The path and query.
    pub target: String,
    /// The names and values of the request headers.
    pub headers: Vec<(String, String)>,
    /// The request body.
    pub body: Bytes,
}

impl Signed {
    /// Builds a GET request to `source`, which is given as `tenant/source`.
    pub fn get(source: &str, headers: &[(&str, &str)]) -> Self {
        Self {
            method: "GET".into(),
            ..Self::post(source, headers, "")
        }
    }

    /// Builds a request to the management API from a line such as `GET tenants`.
    pub fn api(token: &str, line: &str, body: impl Into<Bytes>) -> Self {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        Self {
            method: method.into(),
            target: format!("/api/v1/{path}"),
            headers: vec![("authorization".into(), format!("Bearer {token}"))],
            body: body.into(),
        }
    }

    /// Builds a POST request to `source`, which is given as `tenant/source`.
    pub fn post(source: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Self {
        let to_owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Self {
            method: "POST".into(),
            target: format!("/in/{source}"),
            headers: headers.iter().map(to_owned).collect(),
            body: body.into(),
        }
    }
}

/// The gateway's response to a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// Whether the response marks the event as a duplicate.
    pub duplicate: bool,
    /// The value of the `Retry-After` header, in seconds.
    pub retry_after: Option<u64>,
    /// All response headers.
    pub headers: HeaderMap,
    /// The response body.
    pub body: Bytes,
}

impl Response {
    /// Returns whether the status is 2xx, which tells the provider that it need not retry.
    pub fn is_success(&self) -> bool {
        StatusCode::from_u16(self.status).is_ok_and(|status| status.is_success())
    }
}

/// A connection to a gateway that is reopened after it closes.
pub struct Connection {
    address: SocketAddr,
    open: Option<Open>,
}

/// An open connection: hyper's sender, and the task that drives the connection.
type Open = (SendRequest<Full<Bytes>>, JoinHandle<hyper::Result<()>>);

impl Connection {
    /// Creates a connection to `address` that is opened on first use.
    pub fn to(address: SocketAddr) -> Self {
        Self {
            address,
            open: None,
        }
    }

    /// Sends a delivery once and reads the complete response. A truncated response is an error.
    pub async fn deliver(&mut self, signed: &Signed) -> io::Result<Response> {
        let response = self.attempt(signed).await;
        if response.is_err() {
            self.open = None;
        }
        response
    }

    /// Sends a request that must get a response.
    pub async fn send(&mut self, request: &Signed) -> Response {
        self.deliver(request).await.expect("a response")
    }

    /// Sends a request and asserts the status of its response.
    pub async fn assert_status(&mut self, request: &Signed, status: u16) {
        let response = self.send(request).await;
        assert_eq!(response.status, status, "{request:?}: {response:?}");
    }

    async fn attempt(&mut self, signed: &Signed) -> io::Result<Response> {
        let (mut sender, mut task) = match self.open.take() {
            Some(open) => open,
            None => self.open().await?,
        };
        if sender.ready().await.is_err() {
            (sender, task) = self.open().await?;
        }
        let mut request = Request::builder()
            .method(signed.method.as_str())
            .uri(&signed.target)
            .header("host", self.address.to_string());
        for (name, value) in &signed.headers {
            request = request.header(name, value);
        }
        let request = request
            .body(Full::new(signed.body.clone()))
            .map_err(io::Error::other)?;
        let mut response = pin!(sender.send_request(request));
        let response = tokio::select! {
            biased;
            response = &mut response => {
                self.open = Some((sender, task));
                response
            }
            // A request that hyper queues just as the connection ends fails only once its sender is dropped.
            _ = &mut task => {
                drop(sender);
                response.await
            }
        };
        let (head, body) = response.map_err(io::Error::other)?.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        Ok(Response {
            status: head.status.as_u16(),
            duplicate: header("hookgate-duplicate") == Some("true"),
            retry_after: header("retry-after").and_then(|value| value.parse().ok()),
            headers: head.headers,
            body,
        })
    }

    async fn open(&self) -> io::Result<Open> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(io::Error::other)?;
        Ok((sender, tokio::spawn(connection)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 8)]
    async fn a_connection_that_ends_while_a_request_is_handed_over_gives_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        let providers = (0..8).map(|_| async move {
            let mut connection = Connection::to(address);
            let signed = Signed::post("a/b", &[], "");
            for _ in 0..1_000 {
                let response =
                    tokio::time::timeout(Duration::from_secs(30), connection.deliver(&signed));
                response.await.expect("no endless wait").unwrap_err();
            }
        });
        providers.collect::<JoinSet<_>>().join_all().await;
    }
}
