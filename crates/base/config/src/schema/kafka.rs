//! The keys of a destination's `kafka` table.

#[cfg(feature = "api")]
use crate::schema::api::Secret;
use crate::schema::credentials::pem_reference;
use crate::secret::SecretRef;

settings! {
    /// The [Kafka topic](../guides/brokers.md#kafka) to which events are written.
    #[derive(Hash)]
    pub struct KafkaTable {
        /// A list of brokers as `"HOST:PORT"`, from which the others are discovered. Required.
        pub brokers: Vec<String>,
        api(Inherited, Vec<String>, "The bootstrap brokers, as `HOST:PORT`. Required. To change them, send the destination's secrets again."),
        /// The name of an existing topic. Required.
        pub topic: Option<String>,
        api(Inherited, String, "The topic. Required."),
        /// Whether connections use TLS. Default `true`.
        pub tls: Option<bool>,
        api(Inherited, bool, "Whether connections use TLS, which is the default."),
        /// The certificate authorities or self-signed certificates to trust instead of the system's, as the path of a PEM
        /// file or a secret reference. Default: the system's certificate authorities.
        pub certificate_authorities: Option<String>,
        api(Inherited, Secret, "The certificate authorities to trust, as PEM text."),
        /// The client certificate and its chain, as the path of a PEM file or a secret reference. Default: none.
        pub client_certificate: Option<String>,
        api(Inherited, Secret, "The client certificate and its chain, as PEM text."),
        /// The private key of `client_certificate`, as the path of a PEM file or a secret reference. Default: the key is
        /// read from `client_certificate`.
        pub client_key: Option<String>,
        api(Inherited, Secret, "The private key of `client_certificate`, as PEM text."),
        /// The SASL mechanism: `"plain"`, `"scram-sha-256"` or `"scram-sha-512"`. Default: none.
        pub sasl_mechanism: Option<String>,
        api(Inherited, String, "`plain`, `scram-sha-256` or `scram-sha-512`."),
        /// The user name. Required with `sasl_mechanism`.
        pub user: Option<String>,
        api(Inherited, String, "The SASL user name."),
        /// A secret reference to the password. Required with `sasl_mechanism`.
        pub password: Option<SecretRef>,
        api(Inherited, Secret, "The SASL password."),
    }

    /// A Kafka topic, and the connection to its cluster.
    pub struct KafkaSettings;
}

impl KafkaTable {
    /// Returns the references to the password and all PEM files.
    pub(crate) fn references(&self) -> impl Iterator<Item = SecretRef> {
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
