//! Obtains and renews a listener's certificate from an ACME server (RFC 8555), such as Let's Encrypt.

mod order;
mod storage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_net::error_chain;
use hookgate_net::proxy::Proxy;
use hookgate_net::tls::{self, pem};
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use tokio::time::{Instant, sleep, timeout};
use zeroize::Zeroizing;

use super::{CertificateFiles, LOG_TARGET, ListenerTls, ServerCertificate};

/// The certificate's name in the log and the metrics.
const NAME: &str = "server.acme";

/// The delay after the first failure. It is quadrupled each time, because Let's Encrypt allows five failures per hour.
const FIRST_RETRY: Duration = Duration::from_secs(12);
const MAX_RETRY: Duration = Duration::from_hours(1);

const ORDER_TIMEOUT: Duration = Duration::from_mins(5);

/// The interval at which the wall clock is compared with the certificate. A timer would stop while the machine is suspended.
const TICK: Duration = Duration::from_secs(1);

type AcmeError = Box<dyn std::error::Error + Send + Sync>;

/// The settings of automatic certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeSettings {
    /// The certificate's names, in lowercase and without duplicates.
    pub domains: Vec<String>,
    /// The account's contact address.
    pub email: Option<String>,
    /// The URL of the ACME server's directory.
    pub directory_url: String,
    /// The authorities with which the ACME server is verified, instead of the system's.
    pub certificate_authorities: Option<PathBuf>,
    /// The directory for the account and the certificate.
    pub path: PathBuf,
}

impl AcmeSettings {
    /// Returns the authorities with which the ACME server is verified.
    pub fn roots(&self) -> Result<RootCertStore, String> {
        let Some(path) = &self.certificate_authorities else {
            return Ok(tls::system_roots());
        };
        let text = SecretRef::File(path.clone()).read(&ProcessEnvironment)?;
        pem::certificates(text.expose())
            .map(tls::roots)
            .map_err(|_| format!("{} must contain certificates in PEM format", path.display()))
    }

    /// Returns the location of the stored certificate.
    pub fn files(&self) -> CertificateFiles {
        let file = SecretRef::File(storage::certificate_path(self));
        CertificateFiles {
            certificate: file.clone(),
            key: file,
        }
    }
}

/// Keeps a listener's automatic certificate current.
pub struct AcmeRenewer {
    /// The domains and the server.
    pub settings: AcmeSettings,
    /// The forward proxy for requests to the server.
    pub proxy: Option<Proxy>,
    /// The listener that responds to the challenges and presents the certificate.
    pub listener: ListenerTls,
    /// The gateway's clock.
    pub clock: SharedClock,
    /// The gateway's metrics.
    pub telemetry: SharedTelemetry,
}

impl AcmeRenewer {
    /// Installs the stored certificate, if there is one. Returns the task that renews it, which never ends.
    pub fn start(self) -> impl Future<Output = ()> {
        let stored = self.settings.files().load(&ProcessEnvironment);
        if let Err(error) = &stored
            && storage::certificate_path(&self.settings).exists()
        {
            tracing::warn!(target: LOG_TARGET, certificate = NAME, %error, "the stored certificate cannot be used");
        }
        self.listener
            .certificates
            .automatic
            .store(stored.ok().map(Arc::new));
        self.telemetry.certificates.set_failing(NAME, false);
        self.run()
    }

    async fn run(self) {
        let mut delay = FIRST_RETRY;
        let mut not_before = Instant::now();
        let mut unsaved = None;
        loop {
            if !self.is_due() && unsaved.is_none() {
                (delay, not_before) = (FIRST_RETRY, Instant::now());
            } else if Instant::now() >= not_before {
                let result = self.renew(&mut unsaved).await;
                self.telemetry
                    .certificates
                    .set_failing(NAME, result.is_err());
                if let Err((message, error)) = result {
                    let expires = self
                        .listener
                        .certificates
                        .automatic
                        .load()
                        .as_deref()
                        .map(ServerCertificate::expiry);
                    tracing::error!(target: LOG_TARGET, certificate = NAME, error = error_chain(&*error), expires, retry_in = ?delay, "{message}");
                }
                // This also applies to a new certificate that is due at once, for example because the clock is wrong.
                (not_before, delay) = (Instant::now() + delay, MAX_RETRY.min(delay * 4));
                continue;
            }
            sleep(TICK).await;
        }
    }

    /// Returns whether a new certificate is needed, and updates the metrics of the current one.
    fn is_due(&self) -> bool {
        let now = self.clock.wall_ms() / 1000;
        let domains = &self.settings.domains;
        self.listener
            .certificates
            .automatic
            .load()
            .as_deref()
            .is_none_or(|current| {
                self.telemetry.certificates.set_expiry(
                    NAME,
                    current.not_after,
                    current.is_expiring(now),
                );
                now + current.lifetime() / 3 >= current.not_after
                    || current.names.len() != domains.len()
                    || domains.iter().any(|domain| !current.names.contains(domain))
            })
    }

    /// Orders a certificate if one is due, and stores it. One that cannot be stored is used anyway, and remains in `unsaved`,
    /// because servers limit how many they issue.
    async fn renew(
        &self,
        unsaved: &mut Option<Zeroizing<String>>,
    ) -> Result<(), (&'static str, AcmeError)> {
        if self.is_due() {
            *unsaved = Some(
                self.order()
                    .await
                    .map_err(|error| ("the certificate could not be ordered", error))?,
            );
        }
        if let Some(text) = unsaved.clone() {
            storage::write(storage::certificate_path(&self.settings), text)
                .await
                .map_err(|error| ("the certificate could not be stored", error))?;
            tracing::info!(target: LOG_TARGET, certificate = NAME, "the certificate was issued");
        }
        *unsaved = None;
        Ok(())
    }

    /// Orders and installs a certificate. Returns it with its key, in PEM format.
    async fn order(&self) -> Result<Zeroizing<String>, AcmeError> {
        let settings = &self.settings;
        let certificates = &self.listener.certificates;
        tracing::info!(target: LOG_TARGET, certificate = NAME, domains = settings.domains.join(" "), "ordering a certificate");
        let ordered = timeout(
            ORDER_TIMEOUT,
            Box::pin(order::certificate(
                settings,
                self.proxy.clone(),
                certificates,
            )),
        )
        .await;
        certificates.challenges.clear();
        let text = ordered??;
        let key = CertifiedKey::from_der(
            pem::certificates(text.as_bytes())?,
            pem::private_key(text.as_bytes())?,
            &tls::provider(),
        )?;
        certificates
            .automatic
            .store(Some(Arc::new(ServerCertificate::new(key))));
        Ok(text)
    }
}
