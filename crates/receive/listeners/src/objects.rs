//! Serves the bodies of large events to clients that have been authenticated, as S3 does for `GetObject`.

use std::sync::Arc;

use bytes::Bytes;
use hookgate_payloads::{PayloadError, PayloadStore};
use hookgate_process::admin::response;
use http::{Response, StatusCode};
use http_body_util::Full;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of objects that one listener holds in memory.
const MAX_BUFFERED_OBJECTS: usize = 4;

pub(super) struct ObjectServer {
    store: Option<Arc<PayloadStore>>,
    permits: Arc<Semaphore>,
}

/// An object that holds its permit until it has been sent.
struct HeldObject {
    bytes: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for HeldObject {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Builds an error in the format of S3.
pub(super) fn s3_error(status: StatusCode, code: &str, message: &str) -> Response<Full<Bytes>> {
    let message = message.replace('&', "&amp;").replace('<', "&lt;");
    response(
        status,
        "application/xml",
        format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"),
    )
}

impl ObjectServer {
    pub fn new(store: Option<Arc<PayloadStore>>) -> Self {
        Self {
            store,
            permits: Arc::new(Semaphore::new(MAX_BUFFERED_OBJECTS)),
        }
    }

    /// `path` is the bucket and the key of a pointer, with a slash between them.
    pub async fn get(&self, path: &str) -> Response<Full<Bytes>> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok();
        let get_object = async {
            Box::pin(
                self.store
                    .as_ref()
                    .ok_or(PayloadError::NotConfigured)?
                    .get_large(path),
            )
            .await
        };
        match get_object.await {
            Ok(bytes) => response(
                StatusCode::OK,
                "application/octet-stream",
                Bytes::from_owner(HeldObject {
                    bytes,
                    _permit: permit,
                }),
            ),
            Err(PayloadError::Unavailable { .. }) => s3_error(
                StatusCode::SERVICE_UNAVAILABLE,
                "ServiceUnavailable",
                "the payload store is failing",
            ),
            Err(PayloadError::Outside) => s3_error(
                StatusCode::FORBIDDEN,
                "AccessDenied",
                "only the objects of pointer messages can be read",
            ),
            Err(error) => s3_error(StatusCode::NOT_FOUND, "NoSuchKey", &error.to_string()),
        }
    }
}
