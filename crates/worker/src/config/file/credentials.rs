//! The structure of the credentials that destinations, `refetch` and `kafka` share.

use std::collections::BTreeMap;

use hookgate_config::secret::SecretRef;
use hookgate_destinations::http::oauth2::ClientAuthentication;
use serde::Deserialize;

/// Converts the location of PEM text, which is a path or a secret reference.
pub(in crate::config) fn pem_reference(location: &str) -> SecretRef {
    SecretRef::parse(location).unwrap_or_else(|| SecretRef::File(location.into()))
}

/// The credentials for HTTP basic authentication.
#[derive(Clone, Default, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct BasicAuth {
    /// The user name. Required.
    pub user: Option<String>,
    /// A secret reference to the password. Required.
    pub password: Option<SecretRef>,
}

/// The OAuth2 client with which the worker obtains [access tokens](../guides/destinations.md#authentication).
#[derive(Clone, Default, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct OAuth2 {
    /// The URL of the token endpoint. Required.
    pub token_url: Option<String>,
    /// The client's id. Required.
    pub client_id: Option<String>,
    /// A secret reference to the client's secret. Required.
    pub client_secret: Option<SecretRef>,
    /// The scopes to request. Default: none.
    pub scopes: Vec<String>,
    /// Further parameters of the token request, such as `audience` or `resource`. Default: none.
    pub parameters: BTreeMap<String, String>,
    /// Where the token request carries the client's id and secret: `"basic"` for the `Authorization` header, or
    /// `"body"` for the form. Default `"basic"`.
    pub credentials: Option<ClientAuthentication>,
}
