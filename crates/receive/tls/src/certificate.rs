//! Loads a server's certificate and private key, and reads the certificate's names and validity period.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use hookgate_config::secret::{Environment, SecretRef};
use hookgate_net::tls::{pem, provider};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::Error as PemError;
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// How long before its end a certificate counts as expiring, in seconds, unless a quarter of its lifetime is shorter.
const EXPIRY_WARNING_SECONDS: u64 = 14 * 24 * 60 * 60;

/// The end of the year 9999, which RFC 5280 uses for a certificate that does not expire.
const MAX_UNIX_SECONDS: u64 = 253_402_300_799;

/// The locations of a certificate and its key, both in PEM format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The server's certificate, followed by any intermediate certificates.
    pub certificate: SecretRef,
    /// The certificate's private key.
    pub key: SecretRef,
}

/// The reason why a certificate or its key could not be loaded.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct CertificateError {
    /// Whether the error concerns the key rather than the certificate.
    pub is_of_key: bool,
    message: String,
}

fn display_location(at: &SecretRef) -> String {
    at.path()
        .map_or_else(|| at.to_string(), |path| path.display().to_string())
}

/// Reads and parses a PEM text. The parser's own errors are not shown, because they can quote a line of a key.
fn read_pem<T>(
    at: &SecretRef,
    from: &impl Environment,
    label: &str,
    parse: fn(&[u8]) -> Result<T, PemError>,
) -> Result<T, String> {
    parse(at.read(from)?.expose()).map_err(|error| match error {
        PemError::NoItemsFound => format!(
            "{} contains no {label}\nhint: use PEM format: -----BEGIN {}-----",
            display_location(at),
            label.to_uppercase()
        ),
        PemError::MissingSectionEnd { .. } => {
            format!(
                "{} is incomplete: a PEM section has no end",
                display_location(at)
            )
        }
        _ => format!("{} is not valid PEM", display_location(at)),
    })
}

impl CertificateFiles {
    /// Reads the certificates, of which there is at least one.
    pub fn chain(
        &self,
        from: &impl Environment,
    ) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
        read_pem(&self.certificate, from, "certificate", pem::certificates).map_err(|message| {
            CertificateError {
                is_of_key: false,
                message,
            }
        })
    }

    /// Reads the certificates and the key, and checks that they belong together.
    pub fn load(&self, from: &impl Environment) -> Result<ServerCertificate, CertificateError> {
        let chain = self.chain(from)?;
        let key = read_pem(&self.key, from, "private key", pem::private_key).and_then(|key| {
            CertifiedKey::from_der(chain, key, &provider()).map_err(|reason| {
                format!(
                    "the key {} cannot be used with the certificate {}: {reason}",
                    display_location(&self.key),
                    display_location(&self.certificate)
                )
            })
        });
        key.map(ServerCertificate::new)
            .map_err(|message| CertificateError {
                is_of_key: true,
                message,
            })
    }
}

/// Returns a certificate's subject alternative names.
pub(super) fn alternative_names<'a>(
    certificate: &'a X509Certificate<'_>,
) -> impl Iterator<Item = &'a GeneralName<'a>> {
    certificate
        .subject_alternative_name()
        .into_iter()
        .flatten()
        .flat_map(|names| &names.value.general_names)
}

/// A certificate with its key. Times are in seconds since the Unix epoch.
#[derive(Debug, Clone)]
pub struct ServerCertificate {
    pub(super) key: Arc<CertifiedKey>,
    /// The DNS names, in lowercase.
    pub names: Vec<String>,
    /// The start of the validity period.
    pub not_before: u64,
    /// The end of the validity period.
    pub not_after: u64,
}

fn format_date(seconds: u64) -> String {
    humantime::format_rfc3339_seconds(
        UNIX_EPOCH + Duration::from_secs(seconds.min(MAX_UNIX_SECONDS)),
    )
    .to_string()
}

impl ServerCertificate {
    pub(super) fn new(key: CertifiedKey) -> Self {
        let leaf_certificate = key
            .cert
            .first()
            .and_then(|der| Some(x509_parser::parse_x509_certificate(der).ok()?.1));
        let names = leaf_certificate
            .iter()
            .flat_map(alternative_names)
            .filter_map(|name| match name {
                GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
                _ => None,
            });
        let names = names.collect();
        let [not_before, not_after] =
            leaf_certificate.map_or([0, MAX_UNIX_SECONDS], |leaf_certificate| {
                [
                    leaf_certificate.validity.not_before,
                    leaf_certificate.validity.not_after,
                ]
                .map(|time| time.timestamp().try_into().unwrap_or(0))
            });
        Self {
            key: key.into(),
            names,
            not_before,
            not_after,
        }
    }

    /// Returns the certificate, followed by its intermediate certificates.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.key.cert
    }

    /// Returns the end of the validity period as text.
    pub fn expiry(&self) -> String {
        format_date(self.not_after)
    }

    pub(super) fn lifetime(&self) -> u64 {
        self.not_after.saturating_sub(self.not_before)
    }

    /// Fails if `now` is outside the validity period.
    pub fn check_validity(&self, now: u64) -> Result<(), String> {
        if now > self.not_after {
            Err(format!("the certificate expired on {}", self.expiry()))
        } else if now < self.not_before {
            Err(format!(
                "the certificate is not valid before {}",
                format_date(self.not_before)
            ))
        } else {
            Ok(())
        }
    }

    /// Returns whether the certificate expires soon or has expired.
    pub fn is_expiring(&self, now: u64) -> bool {
        now + EXPIRY_WARNING_SECONDS.min(self.lifetime() / 4) > self.not_after
    }

    /// Returns a warning if the certificate is not valid, or expires soon.
    pub fn warning(&self, now: u64) -> Option<String> {
        let expiry_warning = || {
            self.is_expiring(now)
                .then(|| format!("the certificate expires on {}", self.expiry()))
        };
        self.check_validity(now).err().or_else(expiry_warning)
    }
}
