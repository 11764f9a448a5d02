//! An HTTP client that exists only while it is used, so that an idle destination costs no connection and no task.
//! A busy client is replaced regularly, so that a change of DNS takes effect.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use hookgate_net::client::PooledClient;
use http::Request;
use http_body_util::Full;
use hyper_util::client::legacy::ResponseFuture;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// How long an idle connection is kept open for reuse.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The age at which a client is dropped. Its connections then get no further requests.
const MAX_CLIENT_AGE: Duration = Duration::from_mins(1);

type Client = PooledClient<Full<Bytes>>;

/// Creates its client for the first request, and drops it after `MAX_CLIENT_AGE`.
pub struct LazyClient {
    create: Box<dyn Fn() -> Client + Send + Sync>,
    slot: Arc<ArcSwapOption<ExpiringClient>>,
}

struct ExpiringClient {
    client: Client,
    _expiry: AbortOnDropHandle<()>,
}

impl LazyClient {
    pub(crate) fn new(create: impl Fn() -> Client + Send + Sync + 'static) -> Self {
        Self {
            create: Box::new(create),
            slot: Arc::default(),
        }
    }

    /// Sends a request. The request keeps its connection even if the client is dropped in the meantime.
    pub fn request(&self, request: Request<Full<Bytes>>) -> ResponseFuture {
        if let Some(current) = &*self.slot.load() {
            return current.client.request(request);
        }
        let slot = Arc::downgrade(&self.slot);
        let new_client = Arc::new(ExpiringClient {
            client: (self.create)(),
            _expiry: AbortOnDropHandle::new(tokio::spawn(async move {
                sleep(MAX_CLIENT_AGE).await;
                if let Some(slot) = slot.upgrade() {
                    slot.store(None);
                }
            })),
        });
        let no_client: Option<Arc<ExpiringClient>> = None;
        let previous_client = self
            .slot
            .compare_and_swap(&no_client, Some(Arc::clone(&new_client)));
        previous_client
            .as_ref()
            .unwrap_or(&new_client)
            .client
            .request(request)
    }

    /// Makes later requests use new connections.
    pub fn reconnect(&self) {
        self.slot.store(None);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::runtime::Handle;

    use super::super::transport::Transport;
    use super::*;

    #[tokio::test]
    async fn an_idle_client_has_no_task_and_no_connection_and_works_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: http::Uri = format!("http://{}/", listener.local_addr().unwrap())
            .parse()
            .unwrap();
        let client = Transport::default().client(Duration::from_secs(5), true);
        let tasks = || Handle::current().metrics().num_alive_tasks();
        for _ in 0..2 {
            assert_eq!(tasks(), 0);
            let request = client.request(Request::get(&url).body(Full::default()).unwrap());
            let (response, mut connection) = tokio::join!(request, async {
                let (mut connection, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(connection.read_u8().await.unwrap());
                }
                connection
                    .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                    .await
                    .unwrap();
                connection
            });
            assert_eq!(response.unwrap().status(), 204);
            assert!(tasks() > 0);
            tokio::time::pause();
            sleep(4 * IDLE_TIMEOUT).await;
            tokio::time::resume();
            assert_eq!(
                connection.read(&mut [0]).await.unwrap(),
                0,
                "the connection is closed"
            );
        }
    }
}
