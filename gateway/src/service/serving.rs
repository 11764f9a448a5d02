//! Opens the listeners, serves until a signal arrives, and shuts down in order.
//!
//! Shutdown follows the path of an event. The gateway stops accepting deliveries and finishes those in flight. Then the
//! worker finishes or releases its events. The admin listener and the consumers' listener close last.

use std::sync::Arc;
use std::time::Duration;

use hookgate_process::admin::AdminAccess;
use hookgate_process::signals::StopSignals;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::consumers::{self, ConsumerListenerConfig};
use super::monitor::Monitor;
use super::{Addresses, Service, ServiceError, backlog_limit, process_limits};
use crate::config::Role;
use crate::http::admin::AdminHandler;
use crate::http::admin::backup::BackupEndpoint;
use crate::http::{self, Ingress};
use crate::telemetry::target;

/// How long events in flight may take to finish after the gateway stops accepting deliveries. A claim that is still
/// unsettled after that is safe to abandon.
const DRAIN: Duration = Duration::from_secs(30);

impl Service {
    pub(super) async fn serve_all(
        &self,
        access: AdminAccess,
        consumers: ConsumerListenerConfig,
        tell: impl FnOnce(&Addresses),
    ) -> Result<(), ServiceError> {
        let settings = self.live.load().loaded.settings.clone();
        let (ingress, admin_key) = match settings.role {
            Role::All | Role::Gateway => (
                http::listen(settings.listen, "server.listen")
                    .await
                    .map(Some),
                "admin.listen",
            ),
            Role::Worker => (Ok(None), "worker.admin_listen"),
        };
        let ingress = ingress.map_err(|error| ServiceError::because(&error))?;
        let admin = http::listen(settings.admin_listen, admin_key).await;
        let admin = admin.map_err(|error| ServiceError::because(&error))?;
        let (clock, telemetry) = (&self.gateway.clock, &self.gateway.telemetry);
        let consumed = self.gateway.backend.consumed();
        let consumers = consumers.open(consumed, clock, telemetry).await;
        let consumers = consumers.map_err(|error| ServiceError::because(&error))?;
        let hangup = signal(SignalKind::hangup()).map_err(|error| ServiceError::because(&error))?;
        let signals = StopSignals::new().map_err(|error| ServiceError::because(&error))?;
        self.worker.start(
            admin
                .local_addr()
                .map_err(|error| ServiceError::because(&error))?,
        );
        tell(&Addresses {
            ingress: ingress.as_ref().map(at).unwrap_or_default(),
            admin: at(&admin),
            is_tls: self.tls.is_some(),
            queue: consumers.as_ref().map(consumers::BoundListener::url),
        });
        let reload = tokio::spawn(Arc::clone(&self.reload).watch(hangup));
        let mut limits = settings.http.clone();
        limits.max_connections = process_limits::raise_file_limit(limits.max_connections);
        let of_queue = limits.clone();
        let consumers = consumers.map(|opened| opened.serve(of_queue, Arc::clone(telemetry)));
        let served = self
            .serve_on((ingress, admin), limits, access, signals)
            .await;
        reload.abort();
        // After a second signal, exit without waiting for consumers.
        let waits = !matches!(served, Err(ServiceError::Hurried));
        if let Some(consumers) = consumers.filter(|_| waits) {
            consumers.stop().await;
        }
        served
    }

    async fn serve_on(
        &self,
        (ingress, admin): (Option<TcpListener>, TcpListener),
        limits: http::ConnectionLimits,
        access: AdminAccess,
        mut signals: StopSignals,
    ) -> Result<(), ServiceError> {
        let readiness = Arc::clone(&self.readiness);
        let settings = self.live.load().loaded.settings.clone();
        readiness.set(true);
        let monitor = Monitor::new(
            Arc::clone(&self.live),
            Arc::clone(&self.gateway),
            Arc::clone(&readiness),
        );
        monitor.take(&self.look);
        let telemetry = || Arc::clone(&self.gateway.telemetry);
        let (stop_ingress, ingress_stopped) = watch::channel(());
        let (stop_admin, admin_stopped) = watch::channel(());
        let deliveries = ingress.map(|ingress| {
            tokio::spawn(http::serve(
                ingress,
                self.tls.clone(),
                Arc::new(Ingress::new(Arc::clone(&self.gateway), limits.clone())),
                limits.clone(),
                telemetry(),
                closed(ingress_stopped),
            ))
        });
        let handler = AdminHandler::new(Arc::clone(&self.gateway), Arc::clone(&readiness), access);
        let handler = handler.with_worker(Arc::clone(&self.worker.slot), deliveries.is_some());
        let handler = handler.with_backups(BackupEndpoint::new(
            self.gateway.backend.embedded(),
            settings.worker.sections.parking_directory(),
            admin_stopped.clone(),
        ));
        let operators = tokio::spawn(http::serve(
            admin,
            None,
            Arc::new(handler),
            limits,
            telemetry(),
            closed(admin_stopped),
        ));
        let ended = tokio::select! {
            () = signals.next() => Ok(()),
            () = monitor.watch() => Ok(()),
            () = backlog_limit::watch(&self.gateway, &self.worker.slot, &self.backlog_counts) => Ok(()),
            () = self.gateway.telemetry.sum_up() => Ok(()),
            // Exit, so that a supervisor restarts the process. Otherwise nothing would be delivered any more.
            () = self.worker.ended() => Err(ServiceError::Failed("the worker stopped unexpectedly".into())),
        };
        tracing::info!(
            target: target::SERVE,
            delay = ?settings.drain_delay,
            hint = "a second signal (Ctrl-C, SIGTERM) ends the process immediately",
            "draining"
        );
        readiness.set(false);
        let drained = async {
            tokio::time::sleep(settings.drain_delay).await;
            drop(stop_ingress);
            if let Some(deliveries) = deliveries {
                let _ = deliveries.await;
            }
            let is_settled = self.gateway.drain(DRAIN).await;
            self.worker.stop().await;
            self.gateway.history.close().await;
            is_settled
        };
        let drained = tokio::select! {
            drained = drained => drained,
            () = signals.next() => {
                // Leak the gateway, because closing its database on a hung disk would prevent the exit.
                std::mem::forget(Arc::clone(&self.gateway));
                return Err(ServiceError::Hurried);
            }
        };
        drop(stop_admin);
        let _ = operators.await;
        tracing::info!(target: target::SERVE, settled = drained, "stopped");
        ended
    }
}

/// Returns the local address of a listener as text.
fn at(listener: &TcpListener) -> String {
    listener
        .local_addr()
        .map_or_else(|_| "?".into(), |address| address.to_string())
}

/// Resolves when the channel's sender has been dropped.
async fn closed(mut channel: watch::Receiver<()>) {
    while channel.changed().await.is_ok() {}
}
