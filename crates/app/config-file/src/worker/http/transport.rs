//! Reads a destination's `certificate_authorities`, `client_certificate`, `client_key` and `proxy`.

use std::sync::Arc;

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{Destination as Written, pem_reference};
use hookgate_config::secret::SecretValue;
use hookgate_destinations::http::transport::Transport;
use hookgate_net::tls::verifier::{CertificateVerifier, NameCheck};
use hookgate_net::tls::{self, pem};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use crate::worker::loader::Loader;

const NO_CERTIFICATE_MESSAGE: &str = "no valid certificate was found\n\
    hint: use PEM format (-----BEGIN CERTIFICATE-----), saved as ASCII or UTF-8";

/// Reads the settings. A setting that has an error is left out, and the error is recorded.
pub(in crate::worker) fn read(
    section: &Written,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Transport {
    let proxy = section.proxy.as_deref();
    let mut transport = Transport {
        client_certificate: client_certificate(section, &at, loader).map(Arc::new),
        proxy: proxy.and_then(|text| loader.proxy(&at("proxy"), text)),
        ..Transport::default()
    };
    let key_path = at("certificate_authorities");
    if let Some(location) = &section.certificate_authorities
        && let Some(trusted) = read_certificates(&key_path, location, loader)
    {
        let verifier = CertificateVerifier::new(
            trusted.clone(),
            RootCertStore::empty(),
            NameCheck::AlternativeName,
        );
        loader.ok_or_report(&key_path, verifier.map_err(|_| NO_CERTIFICATE_MESSAGE));
        transport.trusted = Some(trusted);
    }
    transport
}

fn client_certificate(
    section: &Written,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<CertifiedKey> {
    let Some(certificate) = &section.client_certificate else {
        let missing_message = section
            .client_key
            .as_ref()
            .map(|_| "this key is required when `client_key` is set");
        loader.reject(at("client_certificate"), missing_message);
        return None;
    };
    let chain = read_certificates(&at("client_certificate"), certificate, loader)?;
    let key_path = at("client_key");
    let key = pem_text(
        &key_path,
        section.client_key.as_ref().unwrap_or(certificate),
        loader,
    )?;
    // The parser's errors may quote a line of the key.
    let no_key = "no private key was found\n\
        hint: set this key to a PEM file (-----BEGIN PRIVATE KEY-----) that has no passphrase";
    let key = loader.ok_or_report(
        &key_path,
        pem::private_key(key.expose()).map_err(|_| no_key),
    )?;
    let pair = CertifiedKey::from_der(chain, key, &tls::provider());
    let mismatch_message =
        |error| format!("the key cannot be used with `client_certificate`: {error}");
    loader.ok_or_report(&key_path, pair.map_err(mismatch_message))
}

fn read_certificates(
    at: &KeyPath,
    location: &str,
    loader: &mut Loader<'_>,
) -> Option<Vec<CertificateDer<'static>>> {
    let text = pem_text(at, location, loader)?;
    loader.ok_or_report(
        at,
        pem::certificates(text.expose()).map_err(|_| NO_CERTIFICATE_MESSAGE),
    )
}

/// Reads a path or a secret reference.
fn pem_text(at: &KeyPath, location: &str, loader: &mut Loader<'_>) -> Option<SecretValue> {
    // The error for a missing file would quote its path, which here is a key.
    if location.contains("-----") || location.contains('\n') {
        let message = "the value is PEM text\nhint: give the path of a file, or a reference such as \"env:NAME\"";
        loader.error(at.clone(), message);
        return None;
    }
    loader.read(at, &pem_reference(location))
}
