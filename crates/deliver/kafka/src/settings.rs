//! The settings of a producer.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::TopicName;
use rustls::ClientConfig;

use crate::sasl::Credentials;

/// The settings of a [`Producer`](crate::Producer).
#[derive(Clone)]
pub struct ProducerSettings {
    /// The brokers from which the others are discovered.
    pub brokers: Vec<BrokerAddress>,
    /// The name of an existing topic.
    pub topic: String,
    /// `None` connects without encryption.
    pub tls: Option<Arc<ClientConfig>>,
    /// `None` connects without SASL.
    pub sasl: Option<Credentials>,
    /// The timeout for a whole call, including metadata requests and connecting.
    pub timeout: Duration,
    /// The timeout for connecting and authenticating to one broker, and for one metadata request.
    pub connect_timeout: Duration,
    /// How long metadata is used while no request fails. New partitions are noticed after this time.
    pub metadata_max_age: Duration,
}

impl ProducerSettings {
    pub(crate) fn topic_name(&self) -> TopicName {
        TopicName(self.topic.clone().into())
    }
}

/// A broker's address, parsed from `HOST:PORT` or `[IPV6]:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct BrokerAddress {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl FromStr for BrokerAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const INVALID_ADDRESS: &str = "a broker's address is not HOST:PORT\n\
            hint: list each broker separately and without a scheme, as in [\"a.example.com:9093\", \"b.example.com:9093\"]";
        let (host, port) = text.trim().rsplit_once(':').ok_or(INVALID_ADDRESS)?;
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        let host = match host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
        {
            Some(literal) if literal.parse::<Ipv6Addr>().is_ok() => literal,
            None if !host.is_empty() && host.bytes().all(is_name) => host,
            _ => return Err(INVALID_ADDRESS),
        };
        let port = port
            .parse()
            .ok()
            .filter(|port| *port != 0)
            .ok_or(INVALID_ADDRESS)?;
        Ok(Self {
            host: host.to_owned(),
            port,
        })
    }
}

impl fmt::Display for BrokerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_one_host_and_one_port() {
        for text in ["kafka_1.internal:9092", "127.0.0.1:1", "[::1]:9093"] {
            assert_eq!(text.parse::<BrokerAddress>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "a",
            ":1",
            "a:0",
            "a:65536",
            "a:1,b:1",
            "SSL://a:1",
            "u:p@a:1",
            "::1:1",
            "[a]:1",
        ] {
            assert!(text.parse::<BrokerAddress>().is_err(), "{text}");
        }
    }
}
