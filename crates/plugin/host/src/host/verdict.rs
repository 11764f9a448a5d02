//! Validates a plugin's verdict and converts it from the WIT types.

use hookgate_message::Response;

use super::{CallState, LOG_BYTES, rejection_fault, verify, wit};
use crate::crypto::{self, Mac, MessagePart};
use crate::delivery::{Event, RejectKind, Rejection, Verdict};
use crate::encoding::Encoding;
use crate::{PluginFault, SourceSetup};

/// Converts a plugin's verdict. Returns a fault if the verdict breaks the rules of the plugin interface.
pub(crate) fn convert_verdict(
    verdict: wit::Verdict,
    call: &CallState,
) -> Result<Verdict, PluginFault> {
    let setup = &*call.setup;
    match verdict {
        wit::Verdict::Accept(_) if call.confirm.is_some() => Err(rejection_fault(
            "the verdict accepts an event, but `confirm` was called for a handshake".into(),
        )),
        wit::Verdict::Accept(events) => match <[wit::Event; 1]>::try_from(events) {
            Ok([event]) => convert_event(event, setup).map(Verdict::Accept),
            Err(events) => Err(rejection_fault(format!(
                "the verdict accepts {} events, but must accept exactly one",
                events.len()
            ))),
        },
        wit::Verdict::Respond(reply) => match signing_denial_reason(&reply, setup) {
            Some(reason) => Ok(Verdict::Reject(Rejection::new(
                RejectKind::Malformed,
                reason,
            ))),
            None => convert_response(reply, setup).map(Verdict::Respond),
        },
        wit::Verdict::Reject(rejection) => Ok(Verdict::Reject(Rejection {
            kind: rejection.kind.into(),
            reason: match call.token_refused {
                Some(cause) => format!("{}: {cause}", truncate_and_escape(&rejection.reason)),
                None => truncate_and_escape(&rejection.reason),
            },
        })),
    }
}

fn truncate_and_escape(reason: &str) -> String {
    reason[..reason.floor_char_boundary(LOG_BYTES)]
        .escape_debug()
        .to_string()
}

/// Converts an accepted event, and checks that its response has a 2xx status. The event will be queued, and duplicates
/// get the same response, so any other status would make the provider retry indefinitely.
fn convert_event(event: wit::Event, setup: &SourceSetup) -> Result<Event, PluginFault> {
    let reply = event.response.as_ref();
    if reply.is_some_and(|reply| mac_requests(reply).next().is_some()) {
        return Err(rejection_fault(
            "the response to an event contains a MAC, which only a handshake response may".into(),
        ));
    }
    let status = event.response.as_ref().map(|response| response.status);
    if let Some(status) = status.filter(|status| !(200..=299).contains(status)) {
        return Err(rejection_fault(format!(
            "the response to an accepted event has the status {status}, which is not 2xx"
        )));
    }
    Ok(Event {
        id: event.id,
        ordering_key: event.ordering_key.filter(|key| !key.is_empty()),
        event_type: event.event_type,
        signed_at: event.signed_at,
        occurred_at: event.occurred_at,
        sequence: event.sequence,
        response: event
            .response
            .map(|reply| convert_response(reply, setup))
            .transpose()?,
        extra: event.extra,
    })
}

fn mac_requests(response: &wit::Response) -> impl Iterator<Item = &wit::MacRequest> {
    response.body.iter().filter_map(|part| match part {
        wit::Part::Mac(request) => Some(request),
        wit::Part::Bytes(_) => None,
    })
}

/// Returns the reason, if any, why the host must not sign this handshake's challenge. The sender chooses the challenge,
/// so its MAC must be useless for forging a delivery.
fn signing_denial_reason(response: &wit::Response, setup: &SourceSetup) -> Option<String> {
    let mut macs = mac_requests(response).peekable();
    macs.peek()?;
    let Some(challenge) = &setup.challenge else {
        return Some(
            "the response to this handshake needs a MAC, but the source has no `sign_challenges`"
                .into(),
        );
    };
    let is_challenge = |request: &wit::MacRequest| {
        let challenge_segments = before_secret_and_url(request).unwrap_or(&request.message);
        let literals = challenge_segments.iter().map(|segment| match segment {
            wit::Segment::Literal(literal) => Some(literal.as_slice()),
            _ => None,
        });
        let message = literals
            .collect::<Option<Vec<_>>>()
            .map(|pieces| pieces.concat());
        message.is_some_and(|message| challenge.matches(&message))
    };
    let all_are_challenges = macs.all(is_challenge);
    (!all_are_challenges).then(|| {
        let (min, max) = challenge.length;
        let characters = &challenge.characters;
        format!(
            "the challenge was not signed: the provider's challenges are {min} to {max} characters from {characters}"
        )
    })
}

/// If `request` is a plain digest of a challenge, the secret and the URL, in that order, returns the challenge's
/// segments.
fn before_secret_and_url(request: &wit::MacRequest) -> Option<&[wit::Segment]> {
    let [
        challenge @ ..,
        wit::Segment::Secret(name),
        wit::Segment::ExternalUrl,
    ] = &*request.message
    else {
        return None;
    };
    let is_plain_digest = matches!(request.algorithm.into(), Mac::Plain(_));
    (is_plain_digest && *name == request.secret).then_some(challenge)
}

/// Computes and encodes the requested MAC, using the secret's first active value.
fn compute_mac(request: &wit::MacRequest, setup: &SourceSetup) -> Result<Vec<u8>, PluginFault> {
    let name = &request.secret;
    let mac = Mac::from(request.algorithm);
    let url = before_secret_and_url(request).and(setup.public_url.as_ref());
    if matches!(mac, Mac::Plain(_)) && url.is_none() {
        return Err(rejection_fault(
            "a challenge must be signed with an HMAC, or with a plain digest of the challenge, \
             the secret and `public_url`"
                .into(),
        ));
    }
    let key = verify::keys(setup, name)?.first();
    let key = key.ok_or_else(|| rejection_fault(format!("the secret {name:?} has no value")))?;
    let pieces = request.message.iter().filter_map(|segment| match segment {
        wit::Segment::Literal(literal) => Some(MessagePart::Bytes(literal)),
        wit::Segment::Secret(_) => Some(MessagePart::ThisKey),
        wit::Segment::ExternalUrl => url.map(|url| MessagePart::Bytes(url.as_bytes())),
        _ => None,
    });
    let mac = crypto::sign(mac, key, &pieces.collect::<Vec<_>>());
    Ok(Encoding::from(request.encoding).encode(&mac))
}

/// Validates and builds a response. It must be small enough to be stored in the event's deduplication record, and must
/// not have headers that affect the connection.
fn convert_response(response: wit::Response, setup: &SourceSetup) -> Result<Response, PluginFault> {
    const MAX_RESPONSE_BYTES: usize = 4096;
    if !(200..=599).contains(&response.status) {
        return Err(rejection_fault(format!(
            "the response has the status {}, which is not in 200 to 599",
            response.status
        )));
    }
    let mut body = Vec::new();
    for part in response.body {
        match part {
            wit::Part::Bytes(bytes) => body.extend(bytes),
            wit::Part::Mac(request) => body.extend(compute_mac(&request, setup)?),
        }
    }
    for (name, value) in &response.headers {
        check_header(name, value)?;
    }
    let headers: usize = response
        .headers
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    match body.len() + headers {
        size if size > MAX_RESPONSE_BYTES => Err(rejection_fault(format!(
            "the response has {size} bytes; the limit is {MAX_RESPONSE_BYTES}"
        ))),
        _ => Ok(Response {
            status: Some(response.status),
            headers: response.headers,
            body: body.into(),
        }),
    }
}

fn check_header(name: &str, value: &str) -> Result<(), PluginFault> {
    let is_framing = [
        "content-length",
        "transfer-encoding",
        "connection",
        "upgrade",
        "set-cookie",
    ]
    .iter()
    .any(|framing| name.eq_ignore_ascii_case(framing));
    let is_valid =
        http::HeaderName::try_from(name).is_ok() && http::HeaderValue::try_from(value).is_ok();
    if is_valid && !is_framing {
        return Ok(());
    }
    Err(rejection_fault(format!(
        "the response header \"{}\" has an invalid or forbidden name or value",
        truncate_and_escape(name)
    )))
}

impl From<wit::RejectKind> for RejectKind {
    fn from(kind: wit::RejectKind) -> Self {
        match kind {
            wit::RejectKind::MissingSignature => Self::MissingSignature,
            wit::RejectKind::BadSignature => Self::BadSignature,
            wit::RejectKind::Stale => Self::Stale,
            wit::RejectKind::Malformed => Self::Malformed,
            wit::RejectKind::Method => Self::Method,
            wit::RejectKind::Media => Self::Media,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::manifest::{ChallengeSpec, MAX_CHALLENGE_BYTES};

    fn accept_verdict(status: u16) -> wit::Verdict {
        wit::Verdict::Accept(vec![wit::Event {
            id: Some("e1".into()),
            ordering_key: None,
            event_type: None,
            signed_at: None,
            occurred_at: None,
            sequence: None,
            response: Some(wit::Response {
                status,
                headers: vec![],
                body: vec![],
            }),
            extra: vec![],
        }])
    }

    fn verdict(verdict: wit::Verdict) -> Result<Verdict, PluginFault> {
        let delivery = Arc::new(super::super::empty_delivery());
        let limits = crate::SandboxLimits::default();
        let call = CallState::new(delivery, Arc::default(), &limits);
        convert_verdict(verdict, &call)
    }

    fn challenge_verdict(
        message: Vec<wit::Segment>,
        signs_challenge: bool,
    ) -> Result<Verdict, PluginFault> {
        challenge_verdict_with(wit::MacAlgorithm::HmacSha256, message, signs_challenge)
    }

    fn challenge_verdict_with(
        algorithm: wit::MacAlgorithm,
        message: Vec<wit::Segment>,
        signs_challenge: bool,
    ) -> Result<Verdict, PluginFault> {
        let mut setup = SourceSetup {
            public_url: Some("https://a.test/".into()),
            challenge: signs_challenge.then(|| ChallengeSpec {
                length: (1, MAX_CHALLENGE_BYTES),
                characters: "A-Za-z0-9+/=_-".into(),
            }),
            ..SourceSetup::default()
        };
        let key = crypto::Key::decode(crypto::KeyForm::Raw, b"secretValueTest", true).unwrap();
        setup.keys.add("secret", key);
        let request = wit::MacRequest {
            algorithm,
            secret: "secret".into(),
            message,
            encoding: wit::Encoding::Hex,
        };
        let response = wit::Response {
            status: 200,
            headers: vec![],
            body: vec![wit::Part::Bytes(b"<".into()), wit::Part::Mac(request)],
        };
        let delivery = Arc::new(super::super::empty_delivery());
        let limits = crate::SandboxLimits::default();
        let call = CallState::new(delivery, Arc::new(setup), &limits);
        convert_verdict(wit::Verdict::Respond(response), &call)
    }

    fn literal(text: &str) -> Vec<wit::Segment> {
        vec![wit::Segment::Literal(text.as_bytes().into())]
    }

    /// The challenge comes from Zoom's documentation, and the secret from the tests of a webhook validator.
    #[test]
    fn a_challenge_is_signed_where_the_source_allows_it() {
        let result = challenge_verdict(literal("qgg8vlvZRS6UYooatFL8Aw"), true);
        let Ok(Verdict::Respond(response)) = result else {
            panic!("{result:?}");
        };
        let expected_body = "<70c1f2e2e6ca2d39297490d1f9142c7d701415ea8e6151f6562a08fa657a40ff";
        assert_eq!(response.body, expected_body.as_bytes());
    }

    #[test]
    fn a_challenge_that_could_be_a_delivery_is_never_signed() {
        let reason = |result: Result<Verdict, PluginFault>| match result {
            Ok(Verdict::Reject(rejection)) => rejection.reason,
            other => panic!("{other:?}"),
        };
        let disabled_reason = reason(challenge_verdict(literal("abc"), false));
        assert!(
            disabled_reason.contains("has no `sign_challenges`"),
            "{disabled_reason}"
        );
        let too_long = "a".repeat(MAX_CHALLENGE_BYTES + 1);
        let segments_with_body = [literal("abc"), vec![wit::Segment::Body]].concat();
        let rejected_messages = [
            r#"{"id":1}"#,
            "v0:1:a",
            "1.a",
            "a=1&b=2",
            "a b",
            "ä",
            "",
            &too_long,
        ];
        let rejected_messages = rejected_messages
            .iter()
            .map(|text| literal(text))
            .chain([segments_with_body]);
        for message in rejected_messages {
            let reason = reason(challenge_verdict(message, true));
            assert!(reason.contains("the challenge was not signed"), "{reason}");
        }
    }

    #[test]
    fn a_plain_digest_covers_only_challenge_secret_and_url() {
        let gets_response = |words: &str, signs| {
            let segment = |word: &str| match word {
                "secret" | "other" => wit::Segment::Secret(word.into()),
                "url" => wit::Segment::ExternalUrl,
                "body" => wit::Segment::Body,
                text => wit::Segment::Literal(text.into()),
            };
            let message = words.split(' ').map(segment).collect();
            let result = challenge_verdict_with(wit::MacAlgorithm::Sha256, message, signs);
            matches!(result, Ok(Verdict::Respond(_)))
        };
        assert!(gets_response("c secret url", true) && !gets_response("c secret url", false));
        let rejected_layouts = "c,c secret,secret c,secret url,c other url,c secret url c,{} secret url,body secret url";
        for words in rejected_layouts.split(',') {
            assert!(!gets_response(words, true), "{words}");
        }
    }

    #[test]
    fn an_accepted_event_must_have_a_2xx_response_status() {
        for status in [200, 204, 299] {
            assert!(verdict(accept_verdict(status)).is_ok(), "{status}");
        }
        for status in [199, 300, 404, 500] {
            let fault = verdict(accept_verdict(status)).unwrap_err().to_string();
            assert!(fault.contains("which is not 2xx"), "{fault}");
        }
    }
}
