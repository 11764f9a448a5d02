//! Builds a Kafka destination from its `kafka` table.

use std::sync::Arc;
use std::time::Duration;

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{Destination as Written, KafkaTable};
use hookgate_destinations::kafka::Kafka;
use hookgate_kafka::{BrokerAddress, Credentials, Mechanism, ProducerSettings};
use hookgate_policy::destination::pace::Pace;
use rustls::ClientConfig;

use super::http::transport;
use super::loader::Loader;

const REQUIRED_MESSAGE: &str = "this key is required";
const METADATA_MAX_AGE: Duration = Duration::from_secs(60);

/// Validates the table at `at`, and builds the destination without connecting. If secrets are skipped, the destination
/// lacks them and must not be run.
pub(super) fn read(
    table: &KafkaTable,
    section: &Written,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Kafka> {
    let brokers: Result<Vec<BrokerAddress>, &str> = if table.brokers.is_empty() {
        Err(REQUIRED_MESSAGE)
    } else {
        table.brokers.iter().map(|text| text.parse()).collect()
    };
    let brokers = loader.ok_or_report(&at.then("brokers"), brokers);
    let topic = loader.ok_or_report(&at.then("topic"), validate_topic(table.topic.as_deref()));
    let tls = read_tls(table, at, loader);
    let sasl = read_sasl(table, at, loader);
    let settings = ProducerSettings {
        brokers: brokers?,
        topic: topic?,
        tls,
        sasl,
        timeout: section.timeout,
        connect_timeout: section.connect_timeout,
        metadata_max_age: METADATA_MAX_AGE,
    };
    let pace = Pace::new(section.max_concurrent, 0).with_interval(section.interval());
    Some(Kafka::new(settings, pace).with_wrap_cloudevents(section.wrap_cloudevents))
}

fn validate_topic(name: Option<&str>) -> Result<String, &'static str> {
    let name = name.ok_or(REQUIRED_MESSAGE)?;
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if matches!(name, "" | "." | "..") || name.len() > 249 || !name.bytes().all(is_allowed) {
        return Err(
            "this is not a valid topic name\nhint: use 1 to 249 letters, digits, dots, underscores and hyphens",
        );
    }
    Ok(name.to_owned())
}

fn read_tls(
    table: &KafkaTable,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Arc<ClientConfig>> {
    if table.tls == Some(false) {
        for (key, value) in [
            ("certificate_authorities", &table.certificate_authorities),
            ("client_certificate", &table.client_certificate),
            ("client_key", &table.client_key),
        ] {
            let conflict_message =
                "this key cannot be combined with `tls = false`\nhint: remove one of them";
            loader.reject(at.then(key), value.is_some().then_some(conflict_message));
        }
        return None;
    }
    let certificates = Written {
        certificate_authorities: table.certificate_authorities.clone(),
        client_certificate: table.client_certificate.clone(),
        client_key: table.client_key.clone(),
        ..Written::default()
    };
    Some(Arc::new(
        transport::read(&certificates, |key| at.then(key), loader).tls_config(),
    ))
}

fn read_sasl(table: &KafkaTable, at: &KeyPath, loader: &mut Loader<'_>) -> Option<Credentials> {
    let mechanism = match table.sasl_mechanism.as_deref() {
        None if table.user.is_none() && table.password.is_none() => return None,
        None => Err("this key is required when `user` or `password` is set"),
        Some(name) => Mechanism::from_name(name).ok_or("this mechanism is not supported"),
    };
    let hint = "use \"plain\", \"scram-sha-256\" or \"scram-sha-512\"";
    let mechanism = mechanism.map_err(|message| format!("{message}\nhint: {hint}"));
    let mechanism = loader.ok_or_report(&at.then("sasl_mechanism"), mechanism);
    if mechanism == Some(Mechanism::Plain) && table.tls == Some(false) {
        loader.warn(
            at.then("tls"),
            "the password is sent without encryption\nhint: use a port with TLS",
        );
    }
    let user = table.user.as_deref().ok_or(REQUIRED_MESSAGE);
    let user = user.and_then(|user| check_text(user.as_bytes()).map(|()| user));
    let user = loader.ok_or_report(&at.then("user"), user);
    let key_path = at.then("password");
    let reference =
        loader.ok_or_report(&key_path, table.password.as_ref().ok_or(REQUIRED_MESSAGE))?;
    let password = loader.secret(&key_path, reference)?;
    loader.ok_or_report(&key_path, check_text(password.expose()))?;
    Some(Credentials {
        mechanism: mechanism?,
        user: user?.to_owned(),
        password: password.expose().to_vec().into(),
    })
}

fn check_text(text: &[u8]) -> Result<(), &'static str> {
    if text.is_empty() || text.iter().any(u8::is_ascii_control) {
        Err("the value is empty or contains a control character")
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::worker::tests::load_text;

    #[test]
    fn wrap_cloudevents_is_accepted_for_kafka_but_not_for_a_queue() {
        for (target, is_rejected) in [
            (
                "kafka = { brokers = ['127.0.0.1:1'], topic = 't', tls = false }",
                false,
            ),
            ("queue = 'http://127.0.0.1:1/0/other.fifo'", true),
        ] {
            let text = format!(
                "[[routes]]\nto = ['app']\n\
                 [destinations.app]\nwrap_cloudevents = true\n{target}"
            );
            let problems =
                load_text(&text, &[]).map_or_else(|problems| problems, |loaded| loaded.problems);
            let report = problems.to_string();
            let is_reported =
                report.contains("wrap_cloudevents: this key applies only to HTTP and Kafka");
            assert_eq!(is_reported, is_rejected, "{report}");
        }
    }
}
