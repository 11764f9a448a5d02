//! Tests the producer against librdkafka's mock cluster, and reads the records back with kcat.

#![allow(clippy::unwrap_used, reason = "a failed helper must fail its test")]

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_backends::kafka::{Kafka, PASSWORD, TOPIC, USER};
use hookgate_kafka::{Credentials, Mechanism, ProduceError, Producer, ProducerSettings, Record};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

fn settings(kafka: &Kafka) -> ProducerSettings {
    ProducerSettings {
        brokers: vec![kafka.broker().parse().unwrap()],
        topic: TOPIC.into(),
        tls: None,
        sasl: None,
        timeout: Duration::from_secs(30),
        connect_timeout: Duration::from_secs(30),
        metadata_max_age: Duration::from_secs(600),
    }
}

fn record(key: &str, value: &str) -> Record {
    Record {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        headers: vec![("ce_id", "é 1".into())],
        timestamp: 1_700_000_000_000,
    }
}

#[track_caller]
fn assert_unavailable(result: Result<(), ProduceError>, part: &str) {
    let error = result.unwrap_err();
    assert!(
        matches!(&error, ProduceError::Unavailable(text) if text.contains(part)),
        "{error:?}"
    );
    assert!(!format!("{error:?}").contains(PASSWORD));
}

#[tokio::test]
async fn keys_get_the_partitions_that_librdkafka_selects_also_after_the_topic_grows() {
    let kafka = Kafka::start().unwrap();
    let producer = Producer::new(ProducerSettings {
        metadata_max_age: Duration::ZERO,
        ..settings(&kafka)
    });
    producer.send(record("a", "before")).await.unwrap();
    kafka.control("recreate 7").unwrap();
    let keys: Vec<_> = (0..200)
        .map(|n| format!("{n}{}", "€".repeat(n % 9)))
        .collect();
    let results = join_all(keys.iter().map(|key| producer.send(record(key, "ours")))).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    let lines: String = keys.iter().map(|key| format!("{key}:theirs\n")).collect();
    kafka
        .kcat(&["-P", "-K:", "-Xpartitioner=murmur2"], &lines)
        .unwrap();
    let mut records = kafka.records("%k %p %s").unwrap();
    records.sort();
    let keys_with_value = |value| {
        records
            .iter()
            .filter_map(|line| line.strip_suffix(value))
            .collect::<Vec<_>>()
    };
    assert_eq!(keys_with_value("ours").len(), keys.len());
    assert_eq!(keys_with_value("ours"), keys_with_value("theirs"));
}

#[tokio::test]
async fn new_leaders_closed_connections_and_throttling_cause_no_failure_or_duplicate() {
    let kafka = Kafka::start().unwrap();
    let producer = Producer::new(settings(&kafka));
    // Broker 1 is the only configured one.
    let steps = [
        "leader 1",
        "leader 2",
        "disconnect",
        "down 1",
        "leader 3",
        "up 1",
        "throttle",
    ];
    for step in steps {
        kafka.control(step).unwrap();
        producer.send(record("a", step)).await.unwrap();
    }
    assert_eq!(
        kafka.records("%k %h %T %s").unwrap(),
        steps.map(|step| format!("a ce_id=é 1 1700000000000 {step}"))
    );
}

/// Two clusters stand for two brokers that disagree.
#[tokio::test]
async fn a_broker_with_stale_metadata_is_not_queried_twice_in_a_row() {
    let stale_broker = Kafka::start().unwrap();
    let current_broker = Kafka::start().unwrap();
    stale_broker.control("topic-error 3").unwrap();
    let producer = Producer::new(ProducerSettings {
        brokers: [&stale_broker, &current_broker]
            .map(|kafka| kafka.broker().parse().unwrap())
            .into(),
        ..settings(&current_broker)
    });
    assert_unavailable(producer.check().await, "create the topic");
    producer.check().await.unwrap();
}

#[tokio::test]
async fn only_the_record_at_fault_is_rejected() {
    let kafka = Kafka::start().unwrap();
    let producer = Producer::new(settings(&kafka));
    producer.send(record("a", "1")).await.unwrap();
    kafka.control("limit 1000").unwrap();
    let results =
        join_all(["2", &"x".repeat(1000), "3"].map(|value| producer.send(record("a", value))))
            .await;
    assert!(
        matches!(
            results[..],
            [Ok(()), Err(ProduceError::Rejected(_)), Ok(())]
        ),
        "{results:?}"
    );
    // Each error is injected twice, so a third try would succeed.
    for (fault, reason) in [
        ("errors 19 19", "NotEnoughReplicas"),
        ("errors 29 29", "allow this user"),
        ("leader -1", "has no leader"),
        ("topic-error 3", "create the topic"),
    ] {
        kafka.control(fault).unwrap();
        assert_unavailable(producer.send(record("a", fault)).await, reason);
    }
    assert_unavailable(producer.check().await, "create the topic");
    kafka.control("topic-error 0").unwrap();
    kafka.control("leader 2").unwrap();
    producer.send(record("a", "4")).await.unwrap();
    assert_eq!(kafka.records("%s").unwrap(), ["1", "2", "3", "4"]);
}

#[tokio::test]
async fn a_request_that_timed_out_is_not_overtaken() {
    let kafka = Kafka::start().unwrap();
    let producer = Producer::new(ProducerSettings {
        timeout: Duration::from_secs(2),
        ..settings(&kafka)
    });
    kafka.control("hold").unwrap();
    for value in ["in flight", "abandoned in the queue"] {
        assert_unavailable(producer.send(record("a", value)).await, "within 2s");
    }
    kafka.control("release").unwrap();
    producer.send(record("a", "next")).await.unwrap();
    assert_eq!(kafka.records("%s").unwrap(), ["in flight", "next"]);
}

#[tokio::test]
async fn an_unresponsive_broker_is_skipped_and_a_wrong_protocol_is_reported() {
    let silent_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let brokers = [&silent_listener, &http_listener]
        .map(|server| server.local_addr().unwrap().to_string().parse().unwrap());
    let producer = Producer::new(ProducerSettings {
        brokers: brokers.into(),
        connect_timeout: Duration::from_secs(1),
        ..settings(&Kafka::start().unwrap())
    });
    let respond_with_http = async {
        let (mut socket, _) = http_listener.accept().await.unwrap();
        socket
            .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            .await
            .unwrap();
        socket
    };
    assert_unavailable(
        tokio::join!(producer.check(), respond_with_http).0,
        "not in Kafka's protocol",
    );
}

fn secure_settings(
    kafka: &Kafka,
    mechanism: &str,
    password: &str,
    is_trusted: bool,
) -> ProducerSettings {
    let certificate = CertificateDer::from_pem_file(kafka.certificate()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(is_trusted.then(|| certificate.clone()));
    let tls = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![certificate],
            PrivateKeyDer::from_pem_file(kafka.key()).unwrap(),
        );
    let credentials = |mechanism| Credentials {
        mechanism,
        user: USER.into(),
        password: password.as_bytes().to_vec().into(),
    };
    ProducerSettings {
        tls: Some(Arc::new(tls.unwrap())),
        sasl: Mechanism::from_name(mechanism).map(credentials),
        ..settings(kafka)
    }
}

#[tokio::test]
async fn each_mechanism_works_over_mutual_tls_and_wrong_settings_are_explained() {
    for (mechanism, other) in [
        ("PLAIN", "scram-sha-256"),
        ("SCRAM-SHA-256", "scram-sha-512"),
        ("SCRAM-SHA-512", "plain"),
    ] {
        let kafka = Kafka::start_secure(mechanism).unwrap();
        for (wrong, reason) in [
            (
                secure_settings(&kafka, mechanism, &format!("{PASSWORD}x"), true),
                "authentication failed",
            ),
            (
                secure_settings(&kafka, mechanism, PASSWORD, false),
                "TLS failed",
            ),
            (
                secure_settings(&kafka, other, PASSWORD, true),
                "is not enabled",
            ),
            (secure_settings(&kafka, "none", PASSWORD, true), "SASL"),
            (settings(&kafka), "port"),
        ] {
            assert_unavailable(
                Producer::new(wrong).send(record("a", "wrong")).await,
                reason,
            );
        }
        let producer = Producer::new(secure_settings(&kafka, mechanism, PASSWORD, true));
        let task = tokio::spawn(async move {
            producer.check().await?;
            producer.send(record("a", "right")).await
        });
        task.await.unwrap().unwrap();
        assert_eq!(kafka.records("%s").unwrap(), ["right"]);
    }
}
