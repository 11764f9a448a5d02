//! A mock HTTP server that records its requests and responds as a test tells it to, and a forward proxy.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::poll::until;

/// A request that a mock server has received.
#[derive(Debug, Clone)]
pub struct RecordedRequest {
    /// The method, target and headers.
    pub head: Parts,
    /// The body.
    pub body: Bytes,
}

impl RecordedRequest {
    /// Returns all values of a header, joined with commas.
    pub fn header(&self, name: &str) -> String {
        let values = self.head.headers.get_all(name).iter();
        let values: Vec<_> = values
            .map(|value| String::from_utf8_lossy(value.as_bytes()))
            .collect();
        values.join(",")
    }

    /// Returns the method and the target, separated by a space.
    pub fn request_line(&self) -> String {
        format!("{} {}", self.head.method, self.head.uri)
    }
}

/// A mock server on a free loopback port. `T` is what it records of each request.
pub struct MockServer<T = RecordedRequest> {
    /// The address on which it listens.
    pub address: SocketAddr,
    recorded: Arc<Mutex<Vec<T>>>,
}

impl<T: Clone + Send + 'static> MockServer<T> {
    /// Returns the requests so far, in the order of their arrival.
    pub fn requests(&self) -> Vec<T> {
        self.recorded
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Waits until at least `count` requests have arrived, and returns all of them.
    pub async fn until_requests(&self, count: usize) -> Vec<T> {
        let have_arrived = async || self.requests().len() >= count;
        until(&format!("{count} requests arrive"), have_arrived).await;
        self.requests()
    }
}

impl MockServer {
    /// Starts a server. `respond` returns the status and body of each response, or `None` to never respond.
    pub async fn start(
        respond: impl Fn(&RecordedRequest) -> Option<(u16, String)> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let respond = Arc::new(respond);
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&recorded);
        let server = serve(move |request| {
            let respond = Arc::clone(&respond);
            let log = Arc::clone(&log);
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.unwrap_or_default().to_bytes();
                let request = RecordedRequest { head, body };
                let reply = respond(&request);
                log.lock().expect("no panic").push(request);
                reply
            }
        });
        let address = server.await?;
        Ok(Self { address, recorded })
    }

    /// Starts a server that responds with `status`, and returns a handle that changes the status.
    pub async fn with_switchable_status(status: u16) -> (Self, Arc<AtomicU16>) {
        let status = Arc::new(AtomicU16::new(status));
        let shared_status = Arc::clone(&status);
        let server =
            Self::start(move |_| Some((shared_status.load(Ordering::SeqCst), String::new())));
        (server.await.expect("a free port"), status)
    }

    /// Starts a server that responds to every request with `status`.
    pub async fn with_status(status: u16) -> io::Result<Self> {
        Self::start(move |_| Some((status, String::new()))).await
    }
}

impl MockServer<String> {
    /// Starts a forward proxy that connects every client to `upstream`, whichever host the client asks for. It records
    /// the head of each connection's first request.
    pub async fn proxy(upstream: SocketAddr) -> io::Result<Self> {
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&recorded);
        let server = listen(move |mut client| {
            let log = Arc::clone(&log);
            async move {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(client.read_u8().await?);
                }
                let text = String::from_utf8_lossy(&head).into_owned();
                log.lock().expect("no panic").push(text);
                let mut server = TcpStream::connect(upstream).await?;
                if head.starts_with(b"CONNECT ") {
                    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                } else {
                    server.write_all(&head).await?;
                }
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            }
        });
        let address = server.await?;
        Ok(Self { address, recorded })
    }
}

/// Serves HTTP on a free loopback port, and returns its address. `respond` returns the status and body of each
/// response, or `None` to never respond.
pub async fn serve<F>(
    respond: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static,
) -> io::Result<SocketAddr>
where
    F: Future<Output = Option<(u16, String)>> + Send + 'static,
{
    let service = service_fn(move |request| {
        let reply = respond(request);
        async move {
            let Some((status, body)) = reply.await else {
                return std::future::pending().await;
            };
            let mut response = Response::new(Full::<Bytes>::from(body));
            *response.status_mut() = StatusCode::from_u16(status).unwrap_or_default();
            Ok::<_, Infallible>(response)
        }
    });
    listen(move |stream| {
        http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone())
    })
    .await
}

/// Listens on a free loopback port and returns its address. Runs `handle` in a new task for each connection.
pub async fn listen<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> io::Result<SocketAddr>
where
    F: Future<Output: Send> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    });
    Ok(address)
}
