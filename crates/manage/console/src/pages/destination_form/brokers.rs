//! The inputs of a destination that is an SQS queue or a Kafka topic.

use super::{input, pem_input, select, wrap_cloudevents_input};
use crate::form::Section;

pub(super) fn queue_sections() -> Vec<Section> {
    let url =
        input("queue", "Queue URL").help("The worker sends to it with its own AWS credentials.");
    vec![Section::open([url.required(true)])]
}

pub(super) fn kafka_sections() -> Vec<Section> {
    let mechanisms = &["plain", "scram-sha-256", "scram-sha-512"];
    vec![
        Section::open([
            input("kafka.brokers", "Brokers")
                .example("kafka.example.com:9093")
                .help("Separate them with commas.")
                .required(true),
            input("kafka.topic", "Topic").required(true),
            wrap_cloudevents_input(),
        ]),
        Section::collapsed(
            "SASL",
            [
                select("kafka.sasl_mechanism", "Mechanism", mechanisms),
                input("kafka.user", "User"),
                input("kafka.password", "Password"),
            ],
        ),
        Section::collapsed(
            "TLS",
            [
                select("kafka.tls", "Use TLS", &["true", "false"]).help("It is on by default."),
                pem_input(
                    "kafka.certificate_authorities",
                    "Certificate authorities to trust",
                ),
                pem_input("kafka.client_certificate", "Client certificate"),
                pem_input("kafka.client_key", "Client key"),
            ],
        ),
    ]
}
