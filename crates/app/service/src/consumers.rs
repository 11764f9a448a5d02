//! Starts and stops the SQS-compatible listener for consumers. It is opened only if it is configured, and is stopped
//! before the queue is closed.
//!
//! When the gateway stops, long polls return immediately, and deletions that have already arrived are completed.

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::{LoadedConfig, Problems};
use hookgate_embedded::Embedded;
use hookgate_listeners::ListenError;
use hookgate_listeners::sqs::access_secret::AccessSecret;
use hookgate_listeners::sqs::{AccessKeys, SqsHandler};
use hookgate_net::limits::ConnectionLimits;
use hookgate_payloads::PayloadStore;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use hookgate_tls::ListenerTls;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The address and access keys of the consumers' listener, before it is opened.
#[derive(Default)]
pub(super) struct ConsumerListenerConfig {
    address: Option<SocketAddr>,
    pub(super) keys: Arc<ArcSwap<AccessKeys>>,
}

/// The consumers' listener after it has been bound, but before it accepts connections.
pub(super) struct BoundListener {
    listener: TcpListener,
    handler: Arc<SqsHandler<Embedded>>,
    tls: Option<ListenerTls>,
}

/// A handle for stopping the consumers' listener.
pub(super) struct RunningListener {
    receives: CancellationToken,
    connections: watch::Sender<()>,
    served: JoinHandle<()>,
}

impl ConsumerListenerConfig {
    /// Reads the listener's access keys.
    pub(super) fn read(loaded: &LoadedConfig, fetched: &AwsEnvironment) -> (Self, Problems) {
        let (keys, problems) = loaded.load_access_keys(fetched);
        let address = loaded.settings.consumers.as_ref();
        let address = address.map(|settings| settings.listen);
        let keys = (keys.into_iter()).map(|(id, secret)| (id, AccessSecret::new(&secret)));
        let keys = Arc::new(ArcSwap::from_pointee(keys.collect()));
        (Self { address, keys }, problems)
    }

    /// Replaces the access keys of the running listener. If `[queue.listen]` was removed from the configuration, the
    /// listener keeps its old keys until the next restart.
    pub(super) fn publish_keys(&self, running: &ArcSwap<AccessKeys>) {
        if self.address.is_some() {
            running.store(self.keys.load_full());
        }
    }

    /// Binds the listener. Returns `None` if no listener is configured or the queue is not embedded.
    pub(super) fn open(
        self,
        tls: Option<ListenerTls>,
        queues: Option<Arc<Embedded>>,
        payloads: Option<Arc<PayloadStore>>,
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
    ) -> Result<Option<BoundListener>, ListenError> {
        let (Some(address), Some(queues)) = (self.address, queues) else {
            return Ok(None);
        };
        let listener = hookgate_listeners::listen(address, "queue.listen.address")?;
        let clock = Arc::clone(clock);
        let telemetry = Arc::clone(telemetry);
        let handler = SqsHandler::new(queues, payloads, self.keys, clock, telemetry, tls.is_some());
        Ok(Some(BoundListener {
            listener,
            handler: Arc::new(handler),
            tls,
        }))
    }
}

impl BoundListener {
    /// Returns the listener's URL, for the startup message.
    pub(super) fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let address = self.listener.local_addr();
        address.map_or_else(|_| "?".into(), |address| format!("{scheme}://{address}"))
    }

    /// Starts serving requests in a background task.
    pub(super) fn serve(
        self,
        limits: ConnectionLimits,
        telemetry: SharedTelemetry,
    ) -> RunningListener {
        let stop_receives = self.handler.stop();
        let (connections, mut stopped) = watch::channel(());
        let stop = async move { while stopped.changed().await.is_ok() {} };
        let serve_future = hookgate_listeners::serve(
            self.listener,
            self.tls,
            self.handler,
            limits,
            telemetry,
            stop,
        );
        RunningListener {
            receives: stop_receives,
            connections,
            served: tokio::spawn(serve_future),
        }
    }
}

impl RunningListener {
    /// Ends all long polls, and waits for the requests in flight to finish.
    pub(super) async fn stop(self) {
        self.receives.cancel();
        drop(self.connections);
        let _ = self.served.await;
    }
}
