//! TLS for the listeners. Each handshake uses the certificates that are current at that moment, so replacing one does not
//! affect open connections.

pub mod acme;
mod certificate;
mod client_auth;
mod listener;

pub use certificate::{CertificateError, CertificateFiles, ServerCertificate};
pub use client_auth::{ClientCertificateRule, ClientChain};
pub use listener::ListenerTls;

/// The log target for certificates.
pub const LOG_TARGET: &str = "hookgate::tls";
