//! A source's client certificate.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The certificate that a source requires of a sender.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// The certificate authorities as PEM text, or the path of a PEM file on each gateway.
    pub authority: String,
    /// The certificate must have one of these names.
    pub names: Vec<String>,
    /// Whether a certificate with the extended key usage `serverAuth` instead of `clientAuth` is accepted. Default `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_server_auth: Option<bool>,
}
