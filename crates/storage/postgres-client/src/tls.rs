//! The TLS parameters of a connection URL. Each `sslmode` verifies what it verifies in `psql` (see "SSL Support" in the
//! PostgreSQL manual). Without `sslmode`, the certificate and the host name are verified.

use std::ffi::OsStr;
use std::fmt;
use std::os::unix::ffi::OsStrExt as _;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_config::problem::io_reason;
use hookgate_config::secret::{Environment, ProcessEnvironment};
use hookgate_net::tls::verifier::{
    CertificateVerifier, NameCheck, RevocationLists, version1_public_key,
};
use hookgate_net::tls::{self, pem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, InconsistentKeys, RootCertStore, SupportedProtocolVersion};
use tokio_postgres::config::SslMode;
use zeroize::Zeroizing;

use crate::parameters::Parameters;
use crate::url_error::UrlError;

/// The values of `sslmode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// The values of `ssl_min_protocol_version` and `ssl_max_protocol_version`, each with its minor version number.
const TLS_VERSIONS: [(&str, u8); 4] =
    [("TLSv1", 0), ("TLSv1.1", 1), ("TLSv1.2", 2), ("TLSv1.3", 3)];

/// The parameters that name files, each with the variable that sets its default.
const FILE_VARIABLES: [(&str, &str); 5] = [
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
];

/// A client certificate with its key. Equality and `Debug` do not use the key.
#[derive(Clone)]
struct ClientCertificate(Arc<CertifiedKey>);

impl PartialEq for ClientCertificate {
    fn eq(&self, other: &Self) -> bool {
        self.0.cert == other.0.cert
    }
}

impl Eq for ClientCertificate {}

// The key never changes, so a panic cannot leave it inconsistent. The released `DatabaseSettings` has both traits.
impl UnwindSafe for ClientCertificate {}
impl RefUnwindSafe for ClientCertificate {}

impl fmt::Debug for ClientCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientCertificate(withheld)")
    }
}

/// The TLS settings of one URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TlsSettings {
    mode: Option<Mode>,
    /// The certificates in `sslrootcert`. If empty, the system's authorities are used.
    roots: Vec<CertificateDer<'static>>,
    /// Whether the URL has `sslrootcert=system`, which always verifies the host name.
    names_system_roots: bool,
    certificate: Option<ClientCertificate>,
    /// The lists in `sslcrl` and `sslcrldir`.
    lists: RevocationLists,
    /// The minor number of the only TLS version that the URL allows. If `None`, both 1.2 and 1.3 are allowed.
    only_version: Option<u8>,
    /// Whether the URL itself names a file. The environment's files may be meant for another database.
    pub url_has_files: bool,
}

impl TlsSettings {
    /// Removes the TLS parameters from `parameters` and reads the files that they name, relative to `directory`. The
    /// `environment` has the defaults.
    pub fn take(
        parameters: &mut Parameters,
        directory: &Path,
        environment: &dyn Environment,
    ) -> Result<Self, UrlError> {
        let url_has_files = FILE_VARIABLES
            .iter()
            .any(|(name, _)| parameters.get(name).is_some_and(|file| file != b"system"));
        add_variables(parameters, environment);
        let only_version = take_pinned_version(parameters)?;
        let lists = revocation_lists(parameters, directory).map_err(UrlError::Invalid)?;
        let mut take_parameter = |name: &str| parameters.take(name);
        let mode = take_parameter("sslmode").map(|mode| match mode.as_str() {
            "disable" => Ok(Mode::Disable),
            "allow" | "prefer" => Ok(Mode::Prefer),
            "require" => Ok(Mode::Require),
            "verify-ca" => Ok(Mode::VerifyCa),
            "verify-full" => Ok(Mode::VerifyFull),
            _ => Err(UrlError::Invalid(
                "invalid value for option `sslmode`".into(),
            )),
        });
        let roots = take_parameter("sslrootcert");
        let names_system_roots = roots.as_deref() == Some("system");
        let roots = roots
            .filter(|_| !names_system_roots)
            .map(|file| read_authorities(&file, directory));
        let certificate = take_parameter("sslcert");
        let key = take_parameter("sslkey");
        let certificate = certificate.map(|certificate| {
            let key = key.as_ref().unwrap_or(&certificate);
            client_certificate(&certificate, key, directory).map_err(UrlError::Invalid)
        });
        Ok(Self {
            mode: mode.transpose()?,
            roots: roots.transpose()?.unwrap_or_default(),
            names_system_roots,
            certificate: certificate.transpose()?,
            lists,
            only_version,
            url_has_files,
        })
    }

    /// Returns whether the driver must use TLS for a host. By default, only the local host is reached without it.
    pub fn driver_mode(&self, is_local: bool) -> SslMode {
        let has_files =
            !self.roots.is_empty() || self.certificate.is_some() || !self.lists.is_empty();
        match self.mode {
            None if is_local && !has_files => SslMode::Disable,
            None if is_local && !self.url_has_files => SslMode::Prefer,
            Some(Mode::Disable) => SslMode::Disable,
            Some(Mode::Prefer) => SslMode::Prefer,
            None | Some(Mode::Require | Mode::VerifyCa | Mode::VerifyFull) => SslMode::Require,
        }
    }

    /// Returns whether a TLS connection accepts every certificate.
    pub fn is_unverified(&self) -> bool {
        matches!(self.mode, Some(Mode::Prefer | Mode::Require))
            && self.roots.is_empty()
            && !self.names_system_roots
    }

    /// Builds the client configuration. `is_direct` is true for `sslnegotiation=direct`.
    pub fn config(&self, is_direct: bool) -> ClientConfig {
        let verifier_for = |roots, name_check| {
            let trusted_certificates = self.roots.clone();
            let lists = self.lists.clone();
            CertificateVerifier::with_revocation(trusted_certificates, roots, name_check, lists)
        };
        let verifier = match self.mode {
            _ if self.is_unverified() => Ok(CertificateVerifier::accepting_any()),
            // Anyone can get a certificate from a public authority, so it proves nothing without the host name.
            _ if self.roots.is_empty() => verifier_for(
                RootCertStore::clone(&tls::shared_system_roots()),
                NameCheck::AlternativeName,
            ),
            None | Some(Mode::VerifyFull) => {
                verifier_for(RootCertStore::empty(), NameCheck::OrCommonName)
            }
            Some(_) => verifier_for(RootCertStore::empty(), NameCheck::Skip),
        };
        let versions: Vec<&'static SupportedProtocolVersion> = match self.only_version {
            None => vec![&TLS13, &TLS12],
            Some(2) => vec![&TLS12],
            Some(_) => vec![&TLS13],
        };
        let builder = ClientConfig::builder_with_provider(tls::provider())
            .with_protocol_versions(&versions)
            .expect("ring supports TLS 1.2 and 1.3");
        let builder = match verifier {
            Ok(verifier) => builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier)),
            // No authority is trusted, so every certificate is rejected.
            Err(_) => builder.with_root_certificates(RootCertStore::empty()),
        };
        let mut config = match self.certificate.clone() {
            Some(ClientCertificate(pair)) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)))
            }
            None => builder.with_no_client_auth(),
        };
        // The server rejects a direct connection that does not name the protocol.
        config
            .alpn_protocols
            .extend(is_direct.then(|| b"postgresql".to_vec()));
        config
    }
}

/// Adds the environment's defaults. Its paths are relative to the working directory, and are unused without TLS.
fn add_variables(parameters: &mut Parameters, environment: &dyn Environment) {
    let variable = |name| environment.variable(name).filter(|value| !value.is_empty());
    if let Some(mode) = variable("PGSSLMODE") {
        parameters.add("sslmode", mode.trim_ascii());
    }
    if parameters.get("sslmode") == Some(b"disable") {
        return;
    }
    for (parameter, name) in FILE_VARIABLES {
        match variable(name) {
            Some(keyword) if keyword == b"system" => parameters.add(parameter, &keyword),
            Some(file) => {
                let path = std::env::current_dir()
                    .unwrap_or_default()
                    .join(OsStr::from_bytes(&file));
                parameters.add(parameter, path.as_os_str().as_bytes());
            }
            None => {}
        }
    }
}

/// Removes the bounds on the TLS version from `parameters`, and returns the minor version if they allow only one.
fn take_pinned_version(parameters: &mut Parameters) -> Result<Option<u8>, UrlError> {
    let mut take_version_bound = |name: &str, default: u8| {
        let Some(value) = parameters.take(name) else {
            return Ok(default);
        };
        let matching_version = TLS_VERSIONS
            .iter()
            .find(|(text, _)| text.eq_ignore_ascii_case(&value));
        matching_version
            .map(|(_, minor)| *minor)
            .ok_or_else(|| UrlError::Invalid(format!("invalid value for option `{name}`")))
    };
    let min_version = take_version_bound("ssl_min_protocol_version", 2)?.max(2);
    let max_version = take_version_bound("ssl_max_protocol_version", 3)?;
    if max_version < min_version {
        return Err(UrlError::Invalid(
            "`ssl_max_protocol_version` must be at least TLSv1.2 and at least `ssl_min_protocol_version`".into(),
        ));
    }
    Ok((min_version == max_version).then_some(min_version))
}

/// Removes `sslcrl` and `sslcrldir` from `parameters` and reads their lists. Unlike in psql, an unusable file is an
/// error, because a revoked certificate would otherwise be accepted.
fn revocation_lists(
    parameters: &mut Parameters,
    directory: &Path,
) -> Result<RevocationLists, String> {
    let mut files = Vec::new();
    if let Some(location) = parameters.take("sslcrl") {
        files.push(("sslcrl", directory.to_owned(), location));
    }
    if let Some(location) = parameters.take("sslcrldir") {
        let path = directory.join(location);
        let names = hashed_crl_names(&path)
            .map_err(|reason| format!("cannot use the `sslcrldir` {}: {reason}", path.display()))?;
        files.extend(
            names
                .into_iter()
                .map(|name| ("sslcrldir", path.clone(), name)),
        );
    }
    let mut lists = RevocationLists::default();
    for (name, parent, location) in files {
        let unusable_error =
            |reason: &str| format!("cannot use the `{name}` file {location}: {reason}");
        let text = read(&location, &parent).map_err(|(_, reason)| unusable_error(&reason))?;
        let parsed_lists = pem::revocation_lists(&text)
            .map_err(|_| unusable_error("it contains no revocation list in PEM format"))?;
        for list in parsed_lists {
            lists.add(list).map_err(|error| {
                unusable_error(&format!(
                    "only complete lists of version 2 are supported ({error})"
                ))
            })?;
        }
    }
    Ok(lists)
}

/// Returns the names of the form `HASH.rNUMBER` in a directory, which `openssl rehash` gives to revocation lists.
fn hashed_crl_names(directory: &Path) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(|error| io_reason(&error))? {
        let name = entry.map_err(|error| io_reason(&error))?.file_name();
        let name = name.to_string_lossy().into_owned();
        let is_list = name.split_once(".r").is_some_and(|(hash, number)| {
            u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
        });
        names.extend(is_list.then_some(name));
    }
    if names.is_empty() {
        return Err("it contains no revocation lists named by `openssl rehash`".into());
    }
    names.sort_unstable();
    Ok(names)
}

/// Reads a file, or the environment variable that `env:NAME` names, because a container may have no files.
fn read(location: &str, directory: &Path) -> Result<Zeroizing<Vec<u8>>, (PathBuf, String)> {
    let text = if let Some(name) = location.strip_prefix("env:") {
        let value = ProcessEnvironment.variable(name);
        value.ok_or_else(|| {
            (
                location.into(),
                "the environment variable is not set".into(),
            )
        })
    } else {
        let path = directory.join(location);
        std::fs::read(&path).map_err(|error| (path, io_reason(&error)))
    };
    text.map(Zeroizing::new)
}

fn read_authorities(
    location: &str,
    directory: &Path,
) -> Result<Vec<CertificateDer<'static>>, UrlError> {
    let invalid_file_error = |_| {
        (
            location.into(),
            "the file contains no valid certificates".to_owned(),
        )
    };
    let certificates = read(location, directory)
        .and_then(|text| pem::certificates(&text).map_err(invalid_file_error));
    certificates.map_err(|(path, reason)| UrlError::Roots { path, reason })
}

fn client_certificate(
    certificate: &str,
    key: &str,
    directory: &Path,
) -> Result<ClientCertificate, String> {
    let read = |name, location| {
        read(location, directory).map_err(|(path, reason)| {
            format!("cannot read the `{name}` file {}: {reason}", path.display())
        })
    };
    let chain = pem::certificates(&read("sslcert", certificate)?);
    let chain = chain.map_err(|_| "the `sslcert` file contains no certificate in PEM format")?;
    let key = pem::private_key(&read("sslkey", key)?);
    let key = key.map_err(
        |_| "the `sslkey` file contains no private key in PEM format without a passphrase",
    )?;
    let chain_with_key = certified_key(chain, key);
    let chain_with_key = chain_with_key
        .map_err(|error| format!("`sslkey` cannot be used with `sslcert`: {error}"))?;
    Ok(ClientCertificate(Arc::new(chain_with_key)))
}

/// Checks that the key belongs to the certificate. rustls can check that only for certificates of version 3.
fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, rustls::Error> {
    let provider = tls::provider();
    let Some(expected) = chain.first().and_then(|der| version1_public_key(der)) else {
        return CertifiedKey::from_der(chain, key, &provider);
    };
    let key = provider.key_provider.load_private_key(key)?;
    if key.public_key().is_some_and(|public| *public != *expected) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(CertifiedKey::new(chain, key))
}

#[cfg(test)]
mod tests;
