//! Opens the listeners, serves until a signal arrives, and shuts down in order.
//!
//! Shutdown follows the path of an event. The gateway stops accepting deliveries and finishes those in flight. Then the
//! worker finishes or releases its events. The admin listener and the consumers' listener close last.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use hookgate_config_file::tls::TlsListener;
use hookgate_config_file::{Role, Settings};
use hookgate_listeners::Ingress;
use hookgate_listeners::admin::AdminHandler;
use hookgate_listeners::admin::backup::BackupEndpoint;
use hookgate_net::address::connectable;
use hookgate_process::admin::AdminAccess;
use hookgate_process::signals::StopSignals;
use hookgate_telemetry::target;
use hookgate_worker::hosted::ParkingHandle;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

use super::consumers::{self, ConsumerListenerConfig};
use super::monitor::Monitor;
use super::rate_sharing::RateSharing;
use super::silence::SilenceTask;
use super::{
    Addresses, Service, ServiceError, backlog_limit, erasure, payloads, process_limits, rejecting,
    usage,
};
use crate::watcher;

/// How long events in flight may take to finish after the gateway stops accepting deliveries. A claim that is still
/// unsettled after that is safe to abandon.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of connections to the management API. Its clients must not use up the file descriptors.
const API_CONNECTIONS: usize = 256;

impl Service {
    /// Returns a copy of the settings that does not keep the sources in memory after a reload has replaced them.
    fn settings_without_sources(&self) -> Settings {
        Settings {
            sources: Arc::default(),
            ..self.live.load().loaded.settings.clone()
        }
    }

    pub(super) async fn serve_all(
        &self,
        access: AdminAccess,
        consumers: ConsumerListenerConfig,
        on_listening: impl FnOnce(&Addresses),
    ) -> Result<(), ServiceError> {
        let settings = self.settings_without_sources();
        let (ingress, admin_key) = match settings.role {
            Role::All | Role::Gateway => (
                hookgate_listeners::listen(settings.listen, "server.listen").map(Some),
                "admin.listen",
            ),
            Role::Worker => (Ok(None), "worker.admin_listen"),
        };
        let ingress = ingress.map_err(|error| ServiceError::from_error(&error))?;
        let admin = hookgate_listeners::listen(settings.admin_listen, admin_key);
        let admin = admin.map_err(|error| ServiceError::from_error(&error))?;
        let clock = &self.gateway.clock;
        let telemetry = &self.gateway.telemetry;
        let embedded_queues = self.gateway.backend.embedded_queues();
        let consumers = consumers.open(
            self.certificates.for_listener(TlsListener::Queue),
            embedded_queues,
            self.gateway.messages.payloads.clone(),
            clock,
            telemetry,
        );
        let consumers = consumers.map_err(|error| ServiceError::from_error(&error))?;
        let api = self.listen_for_api(&settings, ingress.as_ref())?;
        let hangup =
            signal(SignalKind::hangup()).map_err(|error| ServiceError::from_error(&error))?;
        let signals = StopSignals::new().map_err(|error| ServiceError::from_error(&error))?;
        if let Some(store) = self.gateway.messages.payloads.clone() {
            tokio::spawn(self.gateway.log.history.clone().copy_large_bodies(store));
        }
        self.worker.start(
            admin
                .local_addr()
                .map_err(|error| ServiceError::from_error(&error))?,
        );
        let mut rates = Box::pin(RateSharing::start(self)).await;
        let _renewal = self
            .certificates
            .renewer(&settings)
            .map(|renewer| AbortOnDropHandle::new(tokio::spawn(renewer.start())));
        on_listening(&Addresses {
            ingress: ingress.as_ref().map(local_address).unwrap_or_default(),
            admin: local_address(&admin),
            is_tls: ingress.is_some() && settings.is_tls,
            queue: consumers.as_ref().map(consumers::BoundListener::url),
            api: api.as_ref().map(|api| {
                url(
                    api,
                    self.certificates.for_listener(TlsListener::Api).is_some(),
                )
            }),
        });
        let pending = Arc::clone(&self.reload.pending);
        let reload = tokio::spawn(watcher::watch(Arc::clone(&self.reload), pending, hangup));
        let mut limits = settings.http.clone();
        limits.max_connections = process_limits::raise_file_limit(limits.max_connections);
        let queue_limits = limits.clone();
        let consumers = consumers.map(|opened| opened.serve(queue_limits, Arc::clone(telemetry)));
        // The exchange continues during the drain, because the gateway still accepts events.
        let served = tokio::select! {
            served = Box::pin(self.serve_on((ingress, admin, api), limits, access, signals)) => served,
            () = Box::pin(rates.run()) => Ok(()),
        };
        reload.abort();
        // After a second signal, exit without waiting for consumers.
        let is_graceful = !matches!(served, Err(ServiceError::ForcedShutdown));
        if is_graceful {
            rates.leave().await;
        }
        if let Some(consumers) = consumers.filter(|_| is_graceful) {
            consumers.stop().await;
        }
        served
    }

    /// Opens the management API's listener, if the API is on and this process is a gateway.
    fn listen_for_api(
        &self,
        settings: &Settings,
        ingress: Option<&TcpListener>,
    ) -> Result<Option<TcpListener>, ServiceError> {
        let (Some(api), Some(api_settings), Some(ingress)) = (&self.api, &settings.api, ingress)
        else {
            return Ok(None);
        };
        let listener = hookgate_listeners::listen(api_settings.listen, "api.listen");
        let listener = listener.map_err(|error| ServiceError::from_error(&error))?;
        api.set_default_urls(
            url(ingress, settings.is_tls),
            url(&listener, api_settings.is_tls),
        );
        Ok(Some(listener))
    }

    /// Serves the management API until `stopped` is closed.
    fn serve_api(
        &self,
        listener: Option<TcpListener>,
        limits: &hookgate_net::limits::ConnectionLimits,
        stopped: watch::Receiver<()>,
    ) -> Option<JoinHandle<()>> {
        let listener = listener?;
        let handler = Arc::clone(&self.api.as_ref()?.console);
        let limits = hookgate_net::limits::ConnectionLimits {
            max_connections: API_CONNECTIONS,
            ..limits.clone()
        };
        let telemetry = Arc::clone(&self.gateway.telemetry);
        Some(tokio::spawn(hookgate_listeners::serve(
            listener,
            self.certificates.for_listener(TlsListener::Api),
            handler,
            limits,
            telemetry,
            wait_until_closed(stopped),
        )))
    }

    fn watch_silence(&self) -> SilenceTask {
        let remote = self.remote_parking.clone().unwrap_or_default();
        SilenceTask::start(
            Arc::clone(&self.gateway),
            Arc::clone(&self.worker.slot),
            remote,
        )
    }

    async fn recover_missed_events(&self) {
        let remote = || self.remote_parking.clone().unwrap_or_default();
        let store = || {
            self.worker
                .slot
                .get()
                .map(ParkingHandle::from_worker)
                .or_else(remote)
        };
        let fetch = || self.live.load().loaded.settings.fetch.clone();
        let follower = self.api.as_ref().map(|api| api.follower.clone());
        let routes = crate::problems::routes::route_reader(Arc::clone(&self.live), follower);
        hookgate_recovery::watch(
            &self.gateway,
            || store().map(|handle| handle.store()),
            fetch,
            routes,
        )
        .await;
    }

    /// Runs the periodic tasks until a signal arrives or the worker fails.
    async fn run_until_stopped(
        &self,
        monitor: &Monitor,
        signals: &mut StopSignals,
    ) -> Result<(), ServiceError> {
        tokio::select! {
            () = signals.next() => Ok(()),
            () = monitor.watch() => Ok(()),
            () = backlog_limit::watch(&self.gateway, &self.worker.slot, &self.remote_parking) => Ok(()),
            () = Box::pin(erasure::watch(self)) => Ok(()),
            () = rejecting::watch(&self.gateway, &self.worker.slot, self.remote_parking.iter().flatten().next()) => Ok(()),
            () = Box::pin(self.recover_missed_events()) => Ok(()),
            foreign = self.worker.stores.watch(&self.readiness) => Err(ServiceError::from_error(&foreign)),
            () = self.gateway.telemetry.log_summaries() => Ok(()),
            Some(()) = OptionFuture::from(self.api.as_ref().map(|api| api.watch(&self.gateway, &self.readiness))) => Ok(()),
            // Exit, so that a supervisor restarts the process. Otherwise nothing would be delivered any more.
            () = self.worker.stopped() => Err(ServiceError::Failed("the worker stopped unexpectedly".into())),
        }
    }

    async fn serve_on(
        &self,
        (ingress, admin, api): (Option<TcpListener>, TcpListener, Option<TcpListener>),
        limits: hookgate_net::limits::ConnectionLimits,
        access: AdminAccess,
        mut signals: StopSignals,
    ) -> Result<(), ServiceError> {
        let readiness = Arc::clone(&self.readiness);
        let settings = self.settings_without_sources();
        readiness.set(true);
        let monitor = Monitor::new(
            Arc::clone(&self.live),
            Arc::clone(&self.gateway),
            Arc::clone(&readiness),
        );
        monitor.apply_inspection(&self.backend_findings);
        let _usage_tasks = usage::start(self, &settings);
        let silence = self.watch_silence();
        let payload_tasks = payloads::start(&self.gateway, &settings).await;
        let telemetry = || Arc::clone(&self.gateway.telemetry);
        let (stop_ingress, ingress_stopped) = watch::channel(());
        let (stop_admin, admin_stopped) = watch::channel(());
        let api = self.serve_api(api, &limits, ingress_stopped.clone());
        let follower = self.api.as_ref().map(|api| api.follower.clone());
        let deliveries = ingress.map(|ingress| {
            let handler = Ingress::new(Arc::clone(&self.gateway), limits.clone())
                .with_trusted_proxies(settings.proxies.clone());
            tokio::spawn(hookgate_listeners::serve(
                ingress,
                self.certificates.for_listener(TlsListener::Ingress),
                Arc::new(handler.with_follower(follower)),
                limits.clone(),
                telemetry(),
                wait_until_closed(ingress_stopped),
            ))
        });
        let handler = AdminHandler::new(Arc::clone(&self.gateway), Arc::clone(&readiness), access);
        let handler = handler.with_worker(Arc::clone(&self.worker.slot), deliveries.is_some());
        let handler = handler.with_problems(Arc::clone(&self.problems) as _);
        let handler = handler.with_backups(BackupEndpoint::new(
            self.gateway.backend.embedded(),
            settings.worker.sections.parking_directory(),
            admin_stopped.clone(),
        ));
        let admin_task = tokio::spawn(hookgate_listeners::serve(
            admin,
            None,
            Arc::new(handler),
            limits,
            telemetry(),
            wait_until_closed(admin_stopped),
        ));
        let result = self.run_until_stopped(&monitor, &mut signals).await;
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
            for listener in deliveries.into_iter().chain(api) {
                let _ = listener.await;
            }
            drop(payload_tasks);
            let is_settled = self.gateway.drain(DRAIN_TIMEOUT).await;
            silence.stop().await;
            self.worker.stop().await;
            self.gateway.log.history.close().await;
            is_settled
        };
        let drained = tokio::select! {
            drained = drained => drained,
            () = signals.next() => {
                // Leak the gateway, because closing its database on a hung disk would prevent the exit.
                std::mem::forget(Arc::clone(&self.gateway));
                return Err(ServiceError::ForcedShutdown);
            }
        };
        drop(stop_admin);
        let _ = admin_task.await;
        tracing::info!(target: target::SERVE, settled = drained, "stopped");
        result
    }
}

/// Returns the local address of a listener as text.
fn local_address(listener: &TcpListener) -> String {
    listener
        .local_addr()
        .map_or_else(|_| "?".into(), |address| address.to_string())
}

/// Returns the URL at which a client on this machine reaches a listener.
fn url(listener: &TcpListener, is_tls: bool) -> String {
    let address = listener
        .local_addr()
        .map_or_else(|_| "?".into(), |address| connectable(address).to_string());
    format!("{}://{address}", if is_tls { "https" } else { "http" })
}

/// Resolves when the channel's sender has been dropped.
async fn wait_until_closed(mut channel: watch::Receiver<()>) {
    while channel.changed().await.is_ok() {}
}
