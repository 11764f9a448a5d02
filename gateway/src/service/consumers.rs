//! The consumers' listener beside the others: opened where the configuration has one, told to stop before the queue is
//! closed.
//!
//! Receives that wait end at once when the gateway stops; a delete that has arrived is still done.

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hookgate_process::clock::SharedClock;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::config::aws_environment::AwsEnvironment;
use crate::config::{LoadedConfig, Problems};
use crate::embedded::Embedded;
use crate::http::sqs::{AccessKeys, SqsHandler};
use crate::http::{self, ConnectionLimits, ListenError};
use crate::telemetry::SharedTelemetry;

/// The address, access keys and certificate of the consumers' listener, before it is opened.
#[derive(Default)]
pub(super) struct ConsumerListenerConfig {
    address: Option<SocketAddr>,
    pub(super) keys: Arc<ArcSwap<AccessKeys>>,
    tls: Option<TlsAcceptor>,
}

/// The listener, open and not yet served.
pub(super) struct BoundListener {
    listener: TcpListener,
    handler: Arc<SqsHandler<Embedded>>,
    tls: Option<TlsAcceptor>,
}

/// The listener while it serves.
pub(super) struct RunningListener {
    receives: CancellationToken,
    connections: watch::Sender<()>,
    served: JoinHandle<()>,
}

impl ConsumerListenerConfig {
    /// Reads keys and certificate.
    pub(super) fn read(loaded: &LoadedConfig, fetched: &AwsEnvironment) -> (Self, Problems) {
        let (keys, tls, problems) = loaded.consumers(fetched);
        let address = loaded.settings.consumers.as_ref();
        let address = address.map(|settings| settings.listen);
        let keys = Arc::new(ArcSwap::from_pointee(keys));
        (Self { address, keys, tls }, problems)
    }

    /// Gives a running listener these keys. One whose section is gone keeps its own until the next start.
    pub(super) fn hand_keys_to(&self, running: &ArcSwap<AccessKeys>) {
        if self.address.is_some() {
            running.store(self.keys.load_full());
        }
    }

    /// Opens the listener, where there is to be one.
    pub(super) async fn open(
        self,
        queues: Option<Arc<Embedded>>,
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
    ) -> Result<Option<BoundListener>, ListenError> {
        let (Some(address), Some(queues)) = (self.address, queues) else {
            return Ok(None);
        };
        let listener = http::listen(address, "queue.listen.address").await?;
        let (clock, telemetry) = (Arc::clone(clock), Arc::clone(telemetry));
        let handler = SqsHandler::new(queues, self.keys, clock, telemetry, self.tls.is_some());
        Ok(Some(BoundListener {
            listener,
            handler: Arc::new(handler),
            tls: self.tls,
        }))
    }
}

impl BoundListener {
    /// Returns where it is, for the line that says so.
    pub(super) fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let address = self.listener.local_addr();
        address.map_or_else(|_| "?".into(), |address| format!("{scheme}://{address}"))
    }

    /// Serves it.
    pub(super) fn serve(
        self,
        limits: ConnectionLimits,
        telemetry: SharedTelemetry,
    ) -> RunningListener {
        let receives = self.handler.stop();
        let (connections, mut stopped) = watch::channel(());
        let stop = async move { while stopped.changed().await.is_ok() {} };
        let served = http::serve(
            self.listener,
            self.tls,
            self.handler,
            limits,
            telemetry,
            stop,
        );
        RunningListener {
            receives,
            connections,
            served: tokio::spawn(served),
        }
    }
}

impl RunningListener {
    /// Ends what waits, and waits for what is at work.
    pub(super) async fn stop(self) {
        self.receives.cancel();
        drop(self.connections);
        let _ = self.served.await;
    }
}
