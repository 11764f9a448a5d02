use super::*;

fn manifest(retries_on: Option<&[&str]>) -> Manifest {
    let mut json = serde_json::json!({ "v": 1, "name": "acme", "version": "1" });
    if let Some(on) = retries_on {
        json["retries_on"] = serde_json::json!(on);
    }
    Manifest::parse(&json.to_string()).unwrap()
}

fn response(status: Option<u16>) -> Response {
    Response {
        status,
        headers: vec![("x-first".into(), "yes".into())],
        body: "first".into(),
    }
}

/// Compares the response of every outcome with a snapshot.
#[test]
fn every_outcome_has_one_response() {
    let reject_kinds = [
        RejectKind::MissingSignature,
        RejectKind::BadSignature,
        RejectKind::Stale,
        RejectKind::Malformed,
        RejectKind::Method,
        RejectKind::Media,
        RejectKind::NoEventId,
    ];
    let outcomes = [
        Outcome::Accepted(response(None)),
        Outcome::Duplicate(response(None)),
        Outcome::InFlight,
        Outcome::Handshake(response(Some(200))),
        Outcome::UnknownSource,
        Outcome::Method,
        Outcome::TooLarge,
        Outcome::TooSlow,
        Outcome::Unavailable,
        Outcome::PluginSlow,
        Outcome::PluginFault,
    ];
    let all_outcomes = outcomes
        .into_iter()
        .chain(reject_kinds.map(Outcome::Rejected));
    let table: String = all_outcomes
        .map(|outcome| {
            let name = format!("{outcome:?}");
            let name = name
                .split("(Response")
                .next()
                .unwrap_or_default()
                .to_owned();
            let reply = outcome.into_response(None);
            let body = String::from_utf8_lossy(&reply.body).into_owned();
            format!("{name}: {} {:?} {body}\n", reply.status, reply.headers)
        })
        .collect();
    insta::assert_snapshot!(table);
}

#[test]
fn a_duplicate_gets_the_first_body_and_headers_with_the_requested_status() {
    let duplicate = |status| Outcome::Duplicate(response(status)).into_response(None);
    let default_response = duplicate(None);
    assert_eq!(
        (default_response.status, &default_response.body[..]),
        (200, b"first".as_slice())
    );
    let no_content_response = duplicate(Some(204));
    assert_eq!(
        (no_content_response.status, no_content_response.body.len()),
        (204, 0)
    );
    for reply in [default_response, no_content_response] {
        assert!(reply.headers.contains(&("x-first".into(), "yes".into())));
        assert!(
            reply
                .headers
                .contains(&("hookgate-duplicate".into(), "true".into()))
        );
    }
}

#[test]
fn temporary_failures_become_503_if_the_provider_would_not_retry_their_status() {
    let status =
        |on: Option<&[&str]>, outcome: Outcome| outcome.into_response(Some(&manifest(on))).status;
    assert_eq!(status(None, Outcome::InFlight), 409);
    assert_eq!(status(Some(&["5xx"]), Outcome::InFlight), 503);
    assert_eq!(status(Some(&["5xx", "409"]), Outcome::InFlight), 409);
    assert_eq!(status(Some(&["503"]), Outcome::PluginFault), 503);
    assert_eq!(
        status(Some(&["5xx"]), Outcome::Rejected(RejectKind::BadSignature)),
        401
    );
}
