//! The settings of a destination that is a Kafka topic.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::present_secrets;
use crate::model::secret::{Secret, SecretFields};

/// A Kafka topic, and the connection to its cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct KafkaSettings {
    /// The bootstrap brokers, as `HOST:PORT`. Required. To change them, send the destination's secrets again.
    pub brokers: Option<Vec<String>>,
    /// The topic. Required.
    pub topic: Option<String>,
    /// Whether connections use TLS, which is the default.
    pub tls: Option<bool>,
    /// The certificate authorities to trust, as PEM text.
    pub certificate_authorities: Option<Secret>,
    /// The client certificate and its chain, as PEM text.
    pub client_certificate: Option<Secret>,
    /// The private key of `client_certificate`, as PEM text.
    pub client_key: Option<Secret>,
    /// `plain`, `scram-sha-256` or `scram-sha-512`.
    pub sasl_mechanism: Option<String>,
    /// The SASL user name.
    pub user: Option<String>,
    /// The SASL password.
    pub password: Option<Secret>,
}

impl KafkaSettings {
    pub(super) fn secrets(&mut self) -> SecretFields<'_> {
        present_secrets([
            (
                "kafka.certificate_authorities",
                self.certificate_authorities.as_mut(),
            ),
            ("kafka.client_certificate", self.client_certificate.as_mut()),
            ("kafka.client_key", self.client_key.as_mut()),
            ("kafka.password", self.password.as_mut()),
        ])
    }
}
