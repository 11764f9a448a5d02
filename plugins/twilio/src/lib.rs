//! Verifies Twilio requests. `X-Twilio-Signature` is the base64 HMAC-SHA1 of the request URL followed by the form
//! parameters, keyed with the account's Auth Token.
//!
//! A body that is not a form must have its SHA-256 in the URL parameter `bodySHA256`, or it is rejected. Twilio's
//! services have differed over time in whether they sign the URL's port and some escapes in its query, so the plugin
//! tries each variant. No timestamp is signed. The event id is the unsigned `I-Twilio-Idempotency-Token`, which is the
//! only id that all kinds of requests have. The ordering key is the conference, call or message.

mod form;
mod url;

use hookgate_sdk::{
    DigestAlgorithm, Event, MacAlgorithm, Message, Part, Provider, Rejection, Response, Signature,
    Verdict, delivery, verification,
};

use form::Form;

struct Twilio;

hookgate_sdk::provider!(Twilio);

impl Provider for Twilio {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let form = Form::read();
        verify(&form)?;
        // Parameters are in the body, or in the query for a GET.
        let parameters = if form.is_empty() {
            Form::of_query()
        } else {
            form
        };
        Event {
            id: delivery::header_label("i-twilio-idempotency-token"),
            event_type: event_type(&parameters),
            ordering_key: parameters
                .first(&["ConferenceSid", "CallSid", "MessageSid", "SmsSid"])
                .map(String::from),
            sequence: parameters.first(&["SequenceNumber"]).map(String::from),
            response: Some(no_instructions()),
            ..Event::default()
        }
        .accept()
    }
}

fn verify(form: &Form) -> Result<(), Rejection> {
    let signature = [Signature::base64(&delivery::signature_header(
        "x-twilio-signature",
    )?)];
    let url = delivery::called_url()?;
    check_body(form)?;
    let verify = |url: &String| {
        // Use a single segment, so that moving bytes between the URL and the parameters cannot create a new event.
        let message = Message::new().literal([url.as_bytes(), &form.signed()].concat());
        message.verify_mac(MacAlgorithm::HmacSha1, "secret", signature.clone())?;
        if form.is_body() {
            message.content();
        }
        Ok(())
    };
    let mut verified = Err(Rejection::bad_signature("no signature matches"));
    for spelling in url::spellings(&url) {
        verified = verify(&spelling);
        if verified.is_ok() {
            break;
        }
    }
    verified
}

/// Checks that the signature covers the body, either as form parameters or through a digest in the URL.
fn check_body(form: &Form) -> Result<(), Rejection> {
    match delivery::query("bodySHA256")? {
        Some(digest)
            if digest.eq_ignore_ascii_case(&verification::body_digest(DigestAlgorithm::Sha256)) =>
        {
            Ok(())
        }
        Some(_) => Err(Rejection::bad_signature(
            "bodySHA256: does not match the body",
        )),
        None if delivery::body_length() == 0 || form.is_body() => Ok(()),
        None => Err(Rejection::bad_signature(
            "bodySHA256: absent, and the body is not a form",
        )),
    }
}

/// Returns the event type, such as `message.delivered` or `call.completed`.
fn event_type(parameters: &Form) -> Option<String> {
    let kinds: [(&str, &str, &[&str]); 4] = [
        ("ConferenceSid", "conference", &["StatusCallbackEvent"]),
        ("CallSid", "call", &["CallStatus"]),
        ("MessageSid", "message", &["MessageStatus", "SmsStatus"]),
        ("SmsSid", "message", &["MessageStatus", "SmsStatus"]),
    ];
    let (_, kind, status) = kinds
        .into_iter()
        .find(|(sid, ..)| parameters.first(&[sid]).is_some())?;
    Some(match parameters.first(status) {
        Some(status) => [kind, status].join("."),
        None => kind.into(),
    })
}

/// Returns an empty `TwiML` document. Twilio reads the response as instructions, and treats any other format as an
/// error.
fn no_instructions() -> Response {
    Response {
        status: 200,
        headers: vec![("content-type".into(), "text/xml".into())],
        body: vec![Part::Bytes(b"<Response/>".to_vec())],
    }
}
