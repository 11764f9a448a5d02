//! The structure of a destination's `kafka` table.

use hookgate_config::secret::SecretRef;
use serde::Deserialize;

use super::credentials::pem_reference;

/// The [Kafka topic](../guides/brokers.md#kafka) to which events are written.
#[derive(Default, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::config) struct KafkaTable {
    /// A list of brokers as `"HOST:PORT"`, from which the others are discovered. Required.
    pub brokers: Vec<String>,
    /// The name of an existing topic. Required.
    pub topic: Option<String>,
    /// Whether connections use TLS. Default `true`.
    pub tls: Option<bool>,
    /// The certificate authorities or self-signed certificates to trust instead of the system's, as the path of a PEM
    /// file or a secret reference. Default: the system's certificate authorities.
    pub certificate_authorities: Option<String>,
    /// The client certificate and its chain, as the path of a PEM file or a secret reference. Default: none.
    pub client_certificate: Option<String>,
    /// The private key of `client_certificate`, as the path of a PEM file or a secret reference. Default: the key is
    /// read from `client_certificate`.
    pub client_key: Option<String>,
    /// The SASL mechanism: `"plain"`, `"scram-sha-256"` or `"scram-sha-512"`. Default: none.
    pub sasl_mechanism: Option<String>,
    /// The user name. Required with `sasl_mechanism`.
    pub user: Option<String>,
    /// A secret reference to the password. Required with `sasl_mechanism`.
    pub password: Option<SecretRef>,
}

impl KafkaTable {
    /// Returns the references to the password and all PEM files.
    pub(in crate::config) fn references(&self) -> impl Iterator<Item = SecretRef> {
        [
            &self.certificate_authorities,
            &self.client_certificate,
            &self.client_key,
        ]
        .into_iter()
        .flatten()
        .map(|location| pem_reference(location))
        .chain(self.password.clone())
    }
}
