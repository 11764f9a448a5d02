//! The inputs of a destination that is an SQS queue or a Kafka topic.

use super::{pem, secret, text};
use crate::form::{Input, InputKind, Section};

pub(super) fn queue() -> Vec<Section> {
    let url =
        text(&["queue"], "Queue URL").help("The worker sends to it with its own AWS credentials.");
    vec![Section::open([url.required(true)])]
}

pub(super) fn kafka() -> Vec<Section> {
    let mechanisms = InputKind::Select(&["plain", "scram-sha-256", "scram-sha-512"]);
    vec![
        Section::open([
            Input::new(&["kafka", "brokers"], "Brokers", InputKind::List)
                .example("kafka.example.com:9093")
                .help("Separate them with commas.")
                .required(true),
            text(&["kafka", "topic"], "Topic").required(true),
        ]),
        Section::collapsed(
            "SASL",
            [
                Input::new(&["kafka", "sasl_mechanism"], "Mechanism", mechanisms),
                text(&["kafka", "user"], "User"),
                secret(&["kafka", "password"], "Password"),
            ],
        ),
        Section::collapsed(
            "TLS",
            [
                Input::new(
                    &["kafka", "tls"],
                    "Use TLS",
                    InputKind::Select(&["true", "false"]),
                )
                .help("It is on by default."),
                pem(
                    &["kafka", "certificate_authorities"],
                    "Certificate authorities to trust",
                ),
                pem(&["kafka", "client_certificate"], "Client certificate"),
                pem(&["kafka", "client_key"], "Client key"),
            ],
        ),
    ]
}
