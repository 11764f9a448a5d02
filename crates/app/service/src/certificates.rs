//! Replaces the listeners' certificates when they change, and reports those that expire.
//!
//! This is separate from a reload of the configuration, so that an error elsewhere cannot delay a renewal.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hookgate_config_file::Settings;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::tls::{CertificateSettings, TlsListener};
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use hookgate_tls::acme::AcmeRenewer;
use hookgate_tls::{CertificateFiles, LOG_TARGET, ListenerTls, ServerCertificate};

/// The delay before a changed certificate is read again, so that it is not used while its files are being written.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// The interval between warnings about one certificate, in seconds.
const WARNING_INTERVAL: u64 = 24 * 60 * 60;

#[derive(Default)]
struct CertificateState {
    /// `None` if a reload has added a certificate that has never been usable.
    current: Option<ServerCertificate>,
    /// The reason why the replacement is rejected.
    error: Option<String>,
    warned_at: u64,
}

impl CertificateState {
    /// Returns the certificate in `files` if it differs from the current one.
    fn changed_certificate(
        &self,
        files: &CertificateFiles,
        from: &impl Environment,
        now: u64,
    ) -> Result<Option<ServerCertificate>, String> {
        let loaded_certificate = files.load(from).map_err(|error| error.to_string())?;
        if self
            .current
            .as_ref()
            .is_some_and(|current| current.chain() == loaded_certificate.chain())
        {
            return Ok(None);
        }
        loaded_certificate
            .check_validity(now)
            .map(|()| Some(loaded_certificate))
    }

    fn refresh(
        &mut self,
        CertificateSettings { name, files, .. }: &CertificateSettings,
        from: &impl Environment,
        now: u64,
    ) {
        // A pipe can be read only once.
        if [&files.certificate, &files.key]
            .iter()
            .filter_map(|at| at.path()?.metadata().ok())
            .any(|file| !file.is_file() && !file.is_dir())
        {
            return;
        }
        let mut found = self.changed_certificate(files, from, now);
        if found
            .as_ref()
            .map_or_else(|error| self.error.as_ref() != Some(error), Option::is_some)
        {
            // The key or an intermediate certificate may be about to follow.
            #[allow(
                clippy::disallowed_methods,
                reason = "this is a blocking thread, and no event marks the end of a write"
            )]
            std::thread::sleep(SETTLE_TIME);
            found = self.changed_certificate(files, from, now);
        }
        match &found {
            Ok(Some(new)) => {
                tracing::info!(target: LOG_TARGET, certificate = name, expires = new.expiry(), "the certificate was replaced");
                (self.current, self.warned_at) = (Some(new.clone()), 0);
            }
            Err(error) if self.error.as_ref() != Some(error) => {
                tracing::error!(target: LOG_TARGET, certificate = name, error, "the new certificate is rejected; the previous one stays in use");
            }
            _ => {}
        }
        self.error = found.err();
    }
}

/// The certificates of all listeners that use TLS.
pub(super) struct Certificates {
    listeners: BTreeMap<TlsListener, ListenerTls>,
    by_name: Mutex<BTreeMap<String, CertificateState>>,
    clock: SharedClock,
    telemetry: SharedTelemetry,
}

impl Certificates {
    /// Starts with the certificates that were loaded at startup, which has logged their warnings.
    pub fn new(
        settings: &Settings,
        loaded: Vec<(String, ServerCertificate)>,
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
    ) -> Arc<Self> {
        let listeners = settings
            .certificates
            .iter()
            .map(|configured| configured.listener)
            .chain(settings.acme.as_ref().map(|_| TlsListener::Ingress));
        let now = clock.wall_ms() / 1000;
        let state = |current: ServerCertificate| CertificateState {
            warned_at: current.warning(now).map_or(0, |_| now),
            current: Some(current),
            error: None,
        };
        let all_certificates = Self {
            listeners: listeners
                .map(|listener| (listener, ListenerTls::default()))
                .collect(),
            by_name: Mutex::new(
                loaded
                    .into_iter()
                    .map(|(name, current)| (name, state(current)))
                    .collect(),
            ),
            clock: Arc::clone(clock),
            telemetry: Arc::clone(telemetry),
        };
        all_certificates.update(settings, |_, _, _| {});
        Arc::new(all_certificates)
    }

    /// Returns a listener's TLS state, or `None` if it does not use TLS.
    pub fn for_listener(&self, listener: TlsListener) -> Option<ListenerTls> {
        self.listeners.get(&listener).cloned()
    }

    /// Returns the renewer of the automatic certificate, if there is one.
    pub fn renewer(&self, settings: &Settings) -> Option<AcmeRenewer> {
        Some(AcmeRenewer {
            settings: settings.acme.clone()?,
            proxy: settings.fetch.proxy.clone(),
            listener: self.for_listener(TlsListener::Ingress)?,
            clock: Arc::clone(&self.clock),
            telemetry: Arc::clone(&self.telemetry),
        })
    }

    /// Fails if a reload adds a certificate that is not valid now. It may replace a valid one of another name.
    pub fn check_added(&self, loaded: &[(String, ServerCertificate)]) -> Result<(), String> {
        let by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        let mut added_certificates = loaded
            .iter()
            .filter(|(name, _)| !by_name.contains_key(name));
        added_certificates.try_for_each(|(name, new)| {
            new.check_validity(self.clock.wall_ms() / 1000)
                .map_err(|reason| format!("{name}: {reason}"))
        })
    }

    /// Reads all certificates again. Blocks.
    pub fn refresh(&self, settings: &Settings, from: &impl Environment) {
        self.update(settings, |state, configured, now| {
            state.refresh(configured, from, now);
        });
    }

    fn update(
        &self,
        settings: &Settings,
        refresh: impl Fn(&mut CertificateState, &CertificateSettings, u64),
    ) {
        let metrics = &self.telemetry.certificates;
        let now = self.clock.wall_ms() / 1000;
        let mut by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        for (listener, tls) in &self.listeners {
            let mut usable_certificates = Vec::new();
            for configured in settings
                .certificates
                .iter()
                .filter(|configured| configured.listener == *listener)
            {
                let state = by_name.entry(configured.name.clone()).or_default();
                refresh(state, configured, now);
                usable_certificates.extend(state.current.clone());
            }
            // A file may have changed since a reload validated it.
            if !usable_certificates.is_empty()
                || (*listener == TlsListener::Ingress && settings.acme.is_some())
            {
                tls.set_certificates(usable_certificates);
            }
        }
        for (name, _) in by_name.extract_if(.., |name, _| {
            settings
                .certificates
                .iter()
                .all(|configured| configured.name != *name)
        }) {
            metrics.remove(&name);
        }
        for (name, state) in by_name.iter_mut() {
            metrics.set_failing(name, state.error.is_some());
            let Some(current) = &state.current else {
                continue;
            };
            metrics.set_expiry(name, current.not_after, current.is_expiring(now));
            if let Some(warning) = current
                .warning(now)
                .filter(|_| now >= state.warned_at + WARNING_INTERVAL)
            {
                tracing::warn!(target: LOG_TARGET, certificate = name, "{warning}");
                state.warned_at = now;
            }
        }
    }
}
