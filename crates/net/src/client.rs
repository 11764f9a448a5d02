//! The outbound HTTP/1.1 client. It pools connections and never follows redirects.

use std::time::Duration;

use hyper::body::Body;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::dns::GaiResolver;
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;

/// A client that sends bodies of type `B` and resolves host names with `R`.
pub type PooledClient<B, R = GaiResolver> = Client<HttpsConnector<HttpConnector<R>>, B>;

/// The settings of a [`PooledClient`].
#[derive(Debug)]
pub struct ClientOptions {
    /// The TLS configuration.
    pub tls: ClientConfig,
    /// Whether `http://` URLs are rejected.
    pub https_only: bool,
    /// The time limit for opening a TCP connection.
    pub connect_timeout: Option<Duration>,
    /// How long an idle connection stays in the pool.
    pub idle_timeout: Duration,
    /// How long sent data may stay unacknowledged before the connection is closed (`TCP_USER_TIMEOUT`, Linux only).
    pub user_timeout: Option<Duration>,
}

impl ClientOptions {
    /// Builds the client.
    pub fn build<B, R>(self, resolver: R) -> PooledClient<B, R>
    where
        B: Body<Data: Send> + Send,
        HttpsConnector<HttpConnector<R>>: Connect + Clone,
    {
        let mut tcp = HttpConnector::new_with_resolver(resolver);
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(self.connect_timeout);
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(self.user_timeout);
        let https = HttpsConnectorBuilder::new().with_tls_config(self.tls);
        let https = match self.https_only {
            true => https.https_only(),
            false => https.https_or_http(),
        };
        Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(self.idle_timeout)
            .build(https.enable_http1().wrap_connector(tcp))
    }
}
