//! Obtains and renews a listener's certificate from an ACME server (RFC 8555), such as Let's Encrypt.

mod backoff;
mod client;
mod order;
mod renewal_info;
mod storage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backoff::{DAY, OrderBackoff};
use client::AcmeClient;
use data_encoding::BASE64URL_NOPAD;
use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_net::error_chain;
use hookgate_net::proxy::Proxy;
use hookgate_net::tls::{self, pem};
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use instant_acme::{CertificateIdentifier, ExternalAccountKey};
use renewal_info::RenewalAdvice;
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use super::{CertificateFiles, LOG_TARGET, ListenerTls, ServerCertificate};

/// The certificate's name in the log and the metrics.
const CERTIFICATE_NAME: &str = "server.acme";

/// A certificate with a shorter lifetime is renewed after half of it, as Let's Encrypt recommends.
const SHORT_LIFETIME_SECONDS: u64 = 10 * DAY;

const ORDER_TIMEOUT: Duration = Duration::from_mins(5);

/// The interval at which the wall clock is compared with the certificate. A timer would stop while the machine is suspended.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
    /// The key id and the MAC key of an account that the authority has created.
    pub external_account: Option<(String, SecretRef)>,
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

    /// Reads the key of the external account, if there is one.
    pub fn external_account_key(&self) -> Result<Option<ExternalAccountKey>, String> {
        let Some((id, reference)) = &self.external_account else {
            return Ok(None);
        };
        let text = reference.read(&ProcessEnvironment)?;
        let unpadded_base64 = text
            .expose()
            .trim_ascii()
            .split(|byte| *byte == b'=')
            .next();
        let key = BASE64URL_NOPAD.decode(unpadded_base64.unwrap_or_default());
        let key = Zeroizing::new(key.map_err(|_| "the key is not in base64url format")?);
        Ok(Some(ExternalAccountKey::new(id.clone(), &key)))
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

#[derive(Default)]
struct RenewalState {
    backoff: OrderBackoff,
    advice: RenewalAdvice,
    /// The time that the server has named for the next order.
    retry_at: u64,
    /// A certificate that is in use, but could not be stored.
    unsaved: Option<Zeroizing<String>>,
}

impl AcmeRenewer {
    /// Installs the stored certificate, if there is one. Returns the task that renews it, which never ends.
    pub fn start(self) -> impl Future<Output = ()> {
        let stored_certificate = self.settings.files().load(&ProcessEnvironment);
        if let Err(error) = &stored_certificate
            && storage::certificate_path(&self.settings).exists()
        {
            tracing::warn!(target: LOG_TARGET, certificate = CERTIFICATE_NAME, %error, "the stored certificate cannot be used");
        }
        self.listener
            .certificates
            .automatic
            .store(stored_certificate.ok().map(Arc::new));
        self.telemetry
            .certificates
            .set_failing(CERTIFICATE_NAME, false);
        self.run()
    }

    async fn run(self) {
        let domains = &self.settings.domains;
        let stored = storage::read(storage::backoff_path(&self.settings)).await;
        let mut state = RenewalState {
            backoff: OrderBackoff::resume(&stored.unwrap_or_default(), domains),
            ..RenewalState::default()
        };
        let retry_in = Duration::from_secs(state.backoff.remaining_delay(self.now()));
        if self.is_renewal_due(&state.advice) && !retry_in.is_zero() {
            self.telemetry
                .certificates
                .set_failing(CERTIFICATE_NAME, true);
            tracing::warn!(target: LOG_TARGET, certificate = CERTIFICATE_NAME, ?retry_in, "the next order waits, because the previous one failed");
        }
        loop {
            // This comes first, so that the delay keeps growing if the server advises against each new certificate.
            self.refresh_advice(&mut state.advice).await;
            if self.is_renewal_due(&state.advice) || state.unsaved.is_some() {
                if state.backoff.remaining_delay(self.now()) == 0 {
                    self.attempt_renewal(&mut state).await;
                    continue;
                }
            } else if state.backoff.attempts > 0 {
                state.backoff = OrderBackoff::resume(&[], domains);
                self.save(&state.backoff).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn now(&self) -> u64 {
        self.clock.wall_ms() / 1000
    }

    fn current(&self) -> Option<Arc<ServerCertificate>> {
        self.listener.certificates.automatic.load_full()
    }

    fn identifier(&self) -> Option<CertificateIdentifier<'static>> {
        renewal_info::identifier(self.current()?.key.cert.first()?)
    }

    async fn save(&self, backoff: &OrderBackoff) {
        let json = serde_json::to_string(backoff).unwrap_or_default();
        // The order reports a directory that cannot be written.
        let _ = storage::write(storage::backoff_path(&self.settings), json.into()).await;
    }

    async fn refresh_advice(&self, advice: &mut RenewalAdvice) {
        let now = self.now();
        if self.is_renewal_due(advice) || now < advice.refresh_at {
            return;
        }
        advice.refresh_at = now + RenewalAdvice::DEFAULT_INTERVAL_SECONDS;
        let query = async {
            let client = AcmeClient::new(&self.settings, self.proxy.clone(), now).ok()?;
            RenewalAdvice::fetch(
                &client,
                &self.settings.directory_url,
                &self.identifier()?,
                now,
            )
            .await
        };
        if let Ok(Some(fetched)) = timeout(ORDER_TIMEOUT, query).await {
            *advice = fetched;
        }
    }

    async fn attempt_renewal(&self, state: &mut RenewalState) {
        let result = self.renew(state).await;
        self.telemetry
            .certificates
            .set_failing(CERTIFICATE_NAME, result.is_err());
        let now = self.now();
        let current = self.current();
        let expires_at = current.as_ref().map_or(0, |current| current.not_after);
        // This also applies to a new certificate that is due at once, for example because the clock is wrong.
        state
            .backoff
            .record_attempt(now, state.retry_at, expires_at);
        self.save(&state.backoff).await;
        if let Err((message, error)) = result {
            let expires = current.as_deref().map(ServerCertificate::expiry);
            let retry_in = Duration::from_secs(state.backoff.remaining_delay(now));
            tracing::error!(target: LOG_TARGET, certificate = CERTIFICATE_NAME, error = error_chain(&*error), expires, ?retry_in, "{message}");
        }
    }

    /// Returns whether a new certificate is needed, and updates the metrics of the current one.
    fn is_renewal_due(&self, advice: &RenewalAdvice) -> bool {
        let now = self.now();
        let domains = &self.settings.domains;
        self.current().is_none_or(|current| {
            self.telemetry.certificates.set_expiry(
                CERTIFICATE_NAME,
                current.not_after,
                current.is_expiring(now),
            );
            let lifetime_divisor = if current.lifetime() < SHORT_LIFETIME_SECONDS {
                2
            } else {
                3
            };
            now + current.lifetime() / lifetime_divisor >= current.not_after
                || advice.renew_at.is_some_and(|time| time <= now)
                || current.names.len() != domains.len()
                || domains.iter().any(|domain| !current.names.contains(domain))
        })
    }

    /// Orders a certificate if one is due, and stores it. One that cannot be stored is used anyway, and remains in `unsaved`,
    /// because servers limit how many they issue.
    async fn renew(&self, state: &mut RenewalState) -> Result<(), (&'static str, AcmeError)> {
        if self.is_renewal_due(&state.advice) {
            state.unsaved = Some(
                self.order(state)
                    .await
                    .map_err(|error| ("the certificate could not be ordered", error))?,
            );
        }
        if let Some(text) = state.unsaved.clone() {
            storage::write(storage::certificate_path(&self.settings), text)
                .await
                .map_err(|error| ("the certificate could not be stored", error))?;
            tracing::info!(target: LOG_TARGET, certificate = CERTIFICATE_NAME, "the certificate was issued");
        }
        state.unsaved = None;
        Ok(())
    }

    /// Orders and installs a certificate. Returns it with its key, in PEM format.
    async fn order(&self, state: &mut RenewalState) -> Result<Zeroizing<String>, AcmeError> {
        let settings = &self.settings;
        let certificates = &self.listener.certificates;
        tracing::info!(target: LOG_TARGET, certificate = CERTIFICATE_NAME, domains = settings.domains.join(" "), "ordering a certificate");
        let client = AcmeClient::new(settings, self.proxy.clone(), self.now())?;
        // A server may reject a second order that names the same certificate.
        let replaced_id = self
            .identifier()
            .filter(|_| state.advice.renew_at.is_some() && state.backoff.attempts == 0);
        let order_result = timeout(
            ORDER_TIMEOUT,
            Box::pin(order::order_certificate(
                settings,
                &client,
                replaced_id,
                certificates,
            )),
        )
        .await;
        certificates.challenges.clear();
        state.retry_at = client.retry_at();
        let text = order_result??;
        let key = CertifiedKey::from_der(
            pem::certificates(text.as_bytes())?,
            pem::private_key(text.as_bytes())?,
            &tls::provider(),
        )?;
        certificates
            .automatic
            .store(Some(Arc::new(ServerCertificate::new(key))));
        state.advice = RenewalAdvice::default();
        Ok(text)
    }
}
