//! The machine's limit: a plain hyper relay that verifies and stores nothing, and responds when the application has.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

use crate::api::Connection;
use crate::open_loop::{connect, send_for_status};
use crate::program::Program;
use crate::queue::Result;

/// Starts the relay as a process of its own, like the other servers.
pub fn start(application: SocketAddr) -> Result<Program> {
    Program::spawn(
        Command::new(std::env::current_exe()?)
            .arg("relay")
            .arg(application.to_string()),
    )
}

async fn forward(
    upstream: Arc<Mutex<Connection>>,
    request: Request<Incoming>,
) -> hyper::Result<Response<String>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let mut upstream = upstream.lock().await;
    let result = send_for_status(&mut upstream, Request::from_parts(head, Full::new(body))).await;
    let mut response = Response::new(String::new());
    *response.status_mut() = match result {
        Some(StatusCode::OK) => StatusCode::ACCEPTED,
        _ => StatusCode::BAD_GATEWAY,
    };
    Ok(response)
}

#[tokio::main]
pub async fn serve(application: SocketAddr) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("ready: http://{}", listener.local_addr()?);
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let upstream = Arc::new(Mutex::new(connect(application).await?));
        let service = service_fn(move |request| forward(Arc::clone(&upstream), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}
