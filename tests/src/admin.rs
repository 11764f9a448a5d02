//! Reads the pages of a gateway's or worker's admin listener.

use std::net::SocketAddr;

/// Returns the status and the text of the page at `path`.
pub async fn get(address: SocketAddr, path: &str) -> (http::StatusCode, String) {
    let response = hookgate_listeners::client::get(address, path).await;
    let (status, body) = response.expect(path);
    (status, String::from_utf8_lossy(&body).into_owned())
}
