//! The credentials that destinations, `refetch` and `kafka` share.

use std::collections::BTreeMap;

use serde::Deserialize;

#[cfg(feature = "api")]
use crate::schema::api::Secret;
use crate::secret::SecretRef;

settings! {
    /// The credentials for HTTP basic authentication.
    #[derive(Clone, Hash)]
    pub struct BasicAuthTable {
        /// The user name. Required.
        pub user: Option<String>,
        api(Inherited, String, "The user name. Required."),
        /// A secret reference to the password. Required.
        pub password: Option<SecretRef>,
        api(Inherited, Secret, "The password. Required."),
    }

    /// The credentials for HTTP basic authentication.
    pub struct BasicAuth;
}

settings! {
    /// The OAuth2 client with which the worker obtains [access tokens](../guides/destinations.md#authentication).
    #[derive(Clone, Hash)]
    pub struct OAuth2 {
        /// The URL of the token endpoint. Required.
        pub token_url: Option<String>,
        api(Inherited, String, "The URL of the token endpoint. Required. To change it, send the destination's secrets again."),
        /// The client's id. Required.
        pub client_id: Option<String>,
        api(Inherited, String, "The client's id. Required."),
        /// A secret reference to the client's secret. Required.
        pub client_secret: Option<SecretRef>,
        api(Inherited, Secret, "The client's secret. Required."),
        /// The scopes to request. Default: none.
        pub scopes: Vec<String>,
        api(Inherited, Vec<String>, "The scopes to request."),
        /// Further parameters of the token request, such as `audience` or `resource`. Default: none.
        pub parameters: BTreeMap<String, String>,
        api(Inherited, BTreeMap<String, String>, "Further parameters of the token request, such as `audience`."),
        /// Where the token request carries the client's id and secret: `"basic"` for the `Authorization` header, or
        /// `"body"` for the form. Default `"basic"`.
        pub credentials: Option<ClientAuthentication>,
        api(Inherited, String, "Where the token request carries the id and the secret: `basic` or `body`."),
    }

    /// An OAuth2 client for the client credentials grant.
    pub struct OAuth2Client;
}

/// Where a token request carries the client's id and secret.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuthentication {
    /// In the `Authorization` header.
    #[default]
    Basic,
    /// In the form.
    Body,
}

/// Converts the location of PEM text, which is a path or a secret reference.
pub fn pem_reference(location: &str) -> SecretRef {
    SecretRef::parse(location).unwrap_or_else(|| SecretRef::File(location.into()))
}
