//! Reads the pages of a gateway's or worker's admin listener, with the token that the process has generated.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use hookgate_listeners::client::{self, ClientError};
use hookgate_process::admin::{AdminToken, TOKEN_FILE};
use http::StatusCode;

/// The generated token of the process that most recently listened at each address.
static TOKENS: Mutex<BTreeMap<SocketAddr, Option<Arc<AdminToken>>>> = Mutex::new(BTreeMap::new());

/// Returns the files with generated tokens in a directory and in `depth` levels below it.
fn token_files(directory: &Path, depth: u32) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(Some(directory.join(TOKEN_FILE)).filter(|file| file.exists()));
    if let Some(depth) = depth.checked_sub(1) {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            files.extend(token_files(&entry.path(), depth));
        }
    }
    files
}

/// Finds the generated token of a process that has started in `directory`. Other processes may have theirs there too.
pub(crate) async fn find_token(address: SocketAddr, directory: &Path) {
    let files = token_files(directory, 2).into_iter();
    let mut tokens: Vec<_> = files
        .filter_map(|file| AdminToken::new(&std::fs::read(file).ok()?).ok())
        .collect();
    while tokens.len() > 1 {
        match client::get_as(tokens.last(), address, "/no-such-page").await {
            Ok((StatusCode::UNAUTHORIZED, _)) => tokens.pop(),
            _ => break,
        };
    }
    let token = tokens.pop().map(Arc::new);
    TOKENS.lock().expect("the tokens").insert(address, token);
}

/// Returns the generated token of the process at `address`.
pub fn token(address: SocketAddr) -> Option<Arc<AdminToken>> {
    TOKENS.lock().expect("the tokens").get(&address)?.clone()
}

/// Returns the status and the body of the page at `path`.
pub async fn try_get(address: SocketAddr, path: &str) -> Result<(StatusCode, Bytes), ClientError> {
    client::get_as(token(address).as_deref(), address, path).await
}

/// Returns the status and the text of the page at `path`.
pub async fn get(address: SocketAddr, path: &str) -> (StatusCode, String) {
    let (status, body) = try_get(address, path).await.expect(path);
    (status, String::from_utf8_lossy(&body).into_owned())
}
