//! Calls the management API.

use std::net::SocketAddr;
use std::ops::Range;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::SendRequest;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::open_loop::connect;
use crate::queue::Result;

const CLIENT_COUNT: u32 = 32;

/// The admin token, which is also the encryption key.
pub const ADMIN_KEY: &str = "a-token-and-a-key-for-the-ladder-only";

/// The keys that turn the API on. The file `key` must contain [`ADMIN_KEY`].
pub const API_CONFIG: &str = "api.listen = '127.0.0.1:0'\napi.admin_token = 'file:key'\napi.encryption_keys = ['file:key']\n";

pub type Connection = SendRequest<Full<Bytes>>;

pub async fn send(
    connection: &mut Connection,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>> {
    connection.ready().await?;
    let (head, body) = connection.send_request(request).await?.into_parts();
    Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
}

/// Sends a request that must succeed. `path` is below `/api/v1/tenants/`.
pub async fn call(
    connection: &mut Connection,
    method: &str,
    path: &str,
    body: &Value,
) -> Result<Bytes> {
    let request = Request::builder()
        .method(method)
        .uri(format!("/api/v1/tenants/{path}"));
    let request = request
        .header("host", "ladder")
        .header("authorization", format!("Bearer {ADMIN_KEY}"));
    let response = send(connection, request.body(body.to_string().into())?).await?;
    if response.status().is_success() {
        Ok(response.into_body())
    } else {
        Err(String::from_utf8_lossy(response.body()).into())
    }
}

pub async fn put(connection: &mut Connection, path: &str, body: Value) -> Result<()> {
    call(connection, "PUT", path, &body).await.map(drop)
}

pub fn source(secret: &str) -> Value {
    json!({ "plugin": "github", "secrets": { "secret": [secret] } })
}

/// Divides the numbers among several connections, and runs `work` for each connection.
pub async fn in_parallel<F>(
    address: SocketAddr,
    numbers: Range<u32>,
    work: impl Fn(Connection, Vec<u32>) -> F,
) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let mut clients = JoinSet::new();
    for client in 0..CLIENT_COUNT {
        let task = work(
            connect(address).await?,
            numbers
                .clone()
                .filter(|n| n % CLIENT_COUNT == client)
                .collect(),
        );
        clients.spawn(task);
    }
    crate::join_all(clients).await
}

/// Creates the tenants `tN`. `objects` returns the paths below each one, with their settings.
pub async fn create_tenants(
    api: SocketAddr,
    tenants: Range<u32>,
    objects: impl Fn(u32) -> Vec<(&'static str, Value)> + Copy + Send + 'static,
) -> Result<()> {
    let create = |mut connection, own| async move {
        for n in own {
            for (path, settings) in [("", json!({}))].into_iter().chain(objects(n)) {
                put(&mut connection, &format!("t{n}{path}"), settings).await?;
            }
        }
        Ok(())
    };
    in_parallel(api, tenants, create).await
}
