//! Defines the sections for further certificates and automatic certificates.

use std::path::PathBuf;

use hookgate_config::secret::SecretRef;
use serde::Deserialize;

/// A further [certificate](../guides/network.md), which a client gets if it asks for one of the certificate's DNS names (SNI).
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Certificate {
    /// As `server.tls_certificate`. Required.
    pub certificate: Option<String>,
    /// As `server.tls_key`. Required.
    pub key: Option<String>,
}

/// [Automatic certificates](../guides/network.md#automatic-certificates) for a gateway on one machine. By adding this section, you
/// accept the certificate authority's terms of service.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Acme {
    /// The certificate's DNS names. Port 443 of each must reach `server.listen`. Required.
    pub domains: Vec<String>,
    /// The contact address with which the account is created. Default: none.
    pub email: Option<String>,
    /// The URL of the ACME server's directory. Default: that of Let's Encrypt.
    pub directory_url: Option<String>,
    /// A PEM file with the certificate authorities that verify the ACME server. Default: the system's.
    pub certificate_authorities: Option<PathBuf>,
    /// The key id, for an authority that requires an external account binding. Default: none.
    pub external_account_id: Option<String>,
    /// The MAC key of that binding in base64url, as `env:NAME` or `file:PATH`. Default: none.
    pub external_account_key: Option<SecretRef>,
    /// The directory for the account and the certificate. Default: `acme` in the embedded database's directory, or `"data/acme"`.
    pub path: Option<PathBuf>,
}
