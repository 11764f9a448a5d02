//! Verifies Amazon SNS messages. The JSON field `Signature` is a base64 RSA signature (PKCS#1, with SHA-1 in version 1
//! and SHA-256 in version 2) over selected field names and values, one per line.
//!
//! The public key is in the certificate at `SigningCertURL`, which the host only fetches from SNS hosts. SNS signs
//! messages for every AWS account, so the option `topics` lists the trusted topics. For a listed topic, the host confirms a
//! subscription by calling `SubscribeURL`.
//!
//! Only line breaks separate the signed fields, so control characters are allowed only in the publisher's `Message`.
//! The timestamp is the event's time and is not checked for age, because retries continue for days.

mod topics;
mod url;

use hookgate_sdk::family::options;
use hookgate_sdk::{
    Event, Json, Key, Message, Provider, Rejection, Response, Signature, SignatureScheme, Verdict,
    delivery, handshake, source, time,
};

struct Sns;

hookgate_sdk::provider!(Sns);

/// The signed fields of a notification, in signing order.
const NOTIFICATION: [&str; 6] = [
    "Message",
    "MessageId",
    "Subject",
    "Timestamp",
    "TopicArn",
    "Type",
];
/// The signed fields of a subscribe or unsubscribe confirmation, in signing order.
const CONFIRMATION: [&str; 7] = [
    "Message",
    "MessageId",
    "SubscribeURL",
    "Timestamp",
    "Token",
    "TopicArn",
    "Type",
];

impl Provider for Sns {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        // Circle, which sends its older notifications through SNS, probes the URL with HEAD before it subscribes.
        if delivery::method() == "HEAD" {
            return Response::empty(200).respond();
        }
        let topics = options::required("topics")?;
        if !topics.split_ascii_whitespace().all(topics::names_account) {
            return Err(options::wrong(
                "topics",
                "has a * before the end of the account id, which also matches the topics of other accounts: write \
                 arn:aws:sns:REGION:ACCOUNT:*",
            ));
        }
        if delivery::header("x-amz-sns-rawdelivery")?.as_deref() == Some("true") {
            return Err(Rejection::missing_signature(
                "raw message delivery is not signed: disable it in the subscription",
            ));
        }
        let kind = Json::Body.text("/Type")?;
        match kind.as_deref() {
            Some("Notification") => notification(&topics),
            Some("SubscriptionConfirmation") => subscription(&topics),
            Some("UnsubscribeConfirmation") => unsubscription(&topics),
            _ => Err(Rejection::malformed("Type: not an SNS message type")),
        }
    }
}

fn notification(topics: &str) -> Result<Verdict, Rejection> {
    // Identify the event by its signed fields, so that changing unsigned attributes or formatting cannot create a new
    // event.
    verify(&NOTIFICATION)?.content();
    check_topic(topics)?;
    let occurred_at = Json::Body.label("/Timestamp");
    Event {
        id: Json::Body.id("/MessageId"),
        event_type: Some("Notification".into()),
        occurred_at: occurred_at.and_then(|text| time::from_rfc3339(&text)),
        sequence: Json::Body.first_label(&["/SequenceNumber"]),
        ..Event::default()
    }
    .accept()
}

fn subscription(topics: &str) -> Result<Verdict, Rejection> {
    verify(&CONFIRMATION)?;
    check_topic(topics)?;
    let url = Json::Body.required_text("/SubscribeURL")?;
    if !url::is_of_sns(&url) || !handshake::confirm(&url) {
        return Err(Rejection::malformed(
            "SubscribeURL: not on an approved host",
        ));
    }
    Response::empty(200).respond()
}

/// Acknowledges an unsubscribe confirmation. Its `SubscribeURL` is not called, because that would subscribe again.
fn unsubscription(topics: &str) -> Result<Verdict, Rejection> {
    verify(&CONFIRMATION)?;
    check_topic(topics)?;
    source::log(source::Level::Warn, "the subscription was cancelled");
    Response::empty(200).respond()
}

/// Rejects a topic that matches none of the space-separated `topics`.
fn check_topic(topics: &str) -> Result<(), Rejection> {
    let topic = Json::Body.required_text("/TopicArn")?;
    let mut all = topics.split_ascii_whitespace();
    if all.any(|known| topics::matches(known, &topic)) {
        return Ok(());
    }
    Err(Rejection::bad_signature(
        "TopicArn: not listed in the option topics",
    ))
}

/// Verifies the signature over `fields` and returns the signed message.
fn verify(fields: &[&str]) -> Result<Message, Rejection> {
    let signature = Json::Body
        .text("/Signature")?
        .ok_or_else(|| Rejection::missing_signature("Signature: absent"))?;
    let scheme = match Json::Body.text("/SignatureVersion")?.as_deref() {
        Some("1") => SignatureScheme::RsaPkcs1Sha1,
        Some("2") => SignatureScheme::RsaPkcs1Sha256,
        _ => return Err(Rejection::missing_signature("SignatureVersion: unknown")),
    };
    // Messages for AWS Lambda spell this field `SigningCertUrl`.
    let certificate = match Json::Body.text("/SigningCertURL")? {
        Some(url) => Some(url),
        None => Json::Body.text("/SigningCertUrl")?,
    };
    let certificate = certificate
        .filter(|url| url::is_certificate(url))
        .ok_or_else(|| {
            Rejection::bad_signature("SigningCertURL: not the URL of an SNS certificate")
        })?;
    let message = signed(fields)?;
    message.verify_signature(
        scheme,
        &Key::CertificateUrl(certificate),
        [Signature::base64(&signature)],
    )?;
    Ok(message)
}

/// Builds the signed message from `fields`. An absent or null `Subject` is omitted.
fn signed(fields: &[&str]) -> Result<Message, Rejection> {
    let mut message = Message::new();
    for field in fields {
        let text = Json::Body.text(&["/", field].concat())?;
        if let Some(text) = text {
            if *field != "Message" && text.bytes().any(|byte| byte.is_ascii_control()) {
                return Err(Rejection::malformed(
                    [field, ": contains a control character"].concat(),
                ));
            }
            message = message.literal([field, "\n", &text, "\n"].concat());
        } else if *field != "Subject" {
            return Err(Rejection::malformed([field, ": absent"].concat()));
        }
    }
    Ok(message)
}
