//! Authenticates SQS requests by verifying their AWS Signature Version 4 against the configured access keys.
//!
//! This module parses the `Authorization` header and selects the headers that it lists as signed. [`AccessSecret`] then
//! recomputes the signature. The digest of the body is always computed from the received bytes, and the header that
//! names the operation must be signed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sigv4::http_request::{SignableBody, SignableRequest};
use hookgate_aws_client::sigv4::SigningScope;
use http::header;
use http::request::Parts;
use http::uri::{Authority, PathAndQuery};

use super::access_secret::AccessSecret;
use super::error::SqsError;

/// The secrets of the access keys, by access key id.
pub type AccessKeys = BTreeMap<String, AccessSecret>;

/// The maximum difference between a signature's time and the local clock (AWS General Reference: 5 minutes).
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(5);

/// The maximum length of the path and query. SDKs send only `/`, and the signer panics if the encoded query is too
/// long.
const MAX_TARGET_LENGTH: usize = 2048;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The headers that every request must sign: the host, the time and the operation.
const REQUIRED_SIGNED_HEADERS: [&str; 3] = ["host", "x-amz-date", "x-amz-target"];

/// The access key id and region of a verified signature.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Signer {
    pub(super) id: String,
    pub(super) region: String,
}

/// The parts of an `Authorization` header.
struct Authorization<'a> {
    id: &'a str,
    day: &'a str,
    region: &'a str,
    service: &'a str,
    signed: &'a str,
    signature: &'a str,
}

impl<'a> Authorization<'a> {
    fn from_head(head: &'a Parts) -> Result<Self, SqsError> {
        let text = head.headers.get(header::AUTHORIZATION);
        let text = text.ok_or_else(SqsError::missing_token)?;
        let text = text.to_str().map_err(|_| SqsError::missing_token())?;
        Self::parse(text).ok_or_else(|| {
            SqsError::incomplete_signature(
                "Authorization header requires 'Credential', 'SignedHeaders' and 'Signature' parameters of \
                 AWS4-HMAC-SHA256.",
            )
        })
    }

    fn parse(text: &'a str) -> Option<Self> {
        let rest = text.strip_prefix(ALGORITHM)?;
        let parameters = rest
            .split(',')
            .filter_map(|part| part.trim().split_once('='));
        let parameters: BTreeMap<_, _> = parameters.collect();
        // Split from the end, because the access key id may contain `/`.
        let mut credential = parameters.get("Credential")?.rsplitn(5, '/');
        let end = credential.next()?;
        let service = credential.next()?;
        let region = credential.next()?;
        let day = credential.next()?;
        (end == "aws4_request").then_some(Self {
            id: credential.next()?,
            day,
            region,
            service,
            signed: parameters.get("SignedHeaders")?,
            signature: parameters.get("Signature")?,
        })
    }
}

/// Rejects a request whose access key id is not in `keys`. Does not verify the signature.
pub(super) fn check_access_key_id(head: &Parts, keys: &AccessKeys) -> Result<(), SqsError> {
    let id = Authorization::from_head(head)?.id;
    keys.contains_key(id)
        .then_some(())
        .ok_or_else(SqsError::unknown_key)
}

/// Returns whether a request is a GET whose signature is scoped to S3. Does not verify the signature.
pub(super) fn is_for_s3(head: &Parts) -> bool {
    head.method == http::Method::GET
        && Authorization::from_head(head).is_ok_and(|authorization| authorization.service == "s3")
}

/// Verifies a request's signature.
pub(super) fn verify(
    head: &Parts,
    body: &[u8],
    keys: &AccessKeys,
    now: u64,
) -> Result<Signer, SqsError> {
    let authorization = Authorization::from_head(head)?;
    let is_sqs = !is_for_s3(head);
    if is_sqs && !head.headers.contains_key("x-amz-target") {
        return Err(SqsError::incomplete_signature(
            "The request has no 'x-amz-target'. These queues speak AWS JSON 1.0, not the older query protocol: upgrade the SDK \
             or the AWS CLI.",
        ));
    }
    let signed: BTreeSet<&str> = authorization.signed.split(';').collect();
    for name in REQUIRED_SIGNED_HEADERS {
        if !signed.contains(&name) && (is_sqs || name != "x-amz-target") {
            let message = format!("'{name}' must be a 'SignedHeader' in the AWS Authorization.");
            return Err(SqsError::incomplete_signature(message));
        }
    }
    if is_sqs && authorization.service != "sqs" {
        let message = "Credential should be scoped to correct service: 'sqs'.";
        return Err(SqsError::incomplete_signature(message));
    }
    let date = header_text(head, "x-amz-date").unwrap_or_default();
    let time = parse_timestamp(date).ok_or_else(|| {
        SqsError::incomplete_signature(
            "Date must be in ISO-8601 'basic format', as 20231114T221320Z.",
        )
    })?;
    if date[..8] != *authorization.day {
        let message =
            "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date.";
        return Err(SqsError::incomplete_signature(message));
    }
    let secret = keys
        .get(authorization.id)
        .ok_or_else(SqsError::unknown_key)?;
    // These access keys never have a session token, so any token is invalid.
    if head.headers.contains_key("x-amz-security-token") {
        return Err(SqsError::unknown_key());
    }
    let now = UNIX_EPOCH + Duration::from_millis(now);
    if time + MAX_CLOCK_SKEW < now || now + MAX_CLOCK_SKEW < time {
        return Err(SqsError::clock_skew(date, time < now));
    }
    let Authorization {
        region,
        service,
        signature,
        ..
    } = authorization;
    let scope = SigningScope {
        time,
        region,
        service,
    };
    let request = signable_request(head, &signed, body);
    if !request.is_some_and(|request| secret.verifies(scope, request, signature)) {
        return Err(SqsError::wrong_signature());
    }
    Ok(Signer {
        id: authorization.id.to_owned(),
        region: region.to_owned(),
    })
}

/// Returns the request with only its signed headers, or `None` if the signer cannot process the request.
fn signable_request<'a>(
    head: &'a Parts,
    signed: &BTreeSet<&str>,
    body: &'a [u8],
) -> Option<SignableRequest<'a>> {
    let mut headers = vec![("host", host(head))];
    for (name, value) in &head.headers {
        if name != header::HOST && signed.contains(name.as_str()) {
            headers.push((name.as_str(), str::from_utf8(value.as_bytes()).ok()?));
        }
    }
    let target = head.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    if !target.starts_with('/') || target.len() > MAX_TARGET_LENGTH {
        return None;
    }
    let body = if is_for_s3(head)
        && header_text(head, "x-amz-content-sha256") == Some("UNSIGNED-PAYLOAD")
    {
        SignableBody::UnsignedPayload
    } else {
        SignableBody::Bytes(body)
    };
    SignableRequest::new(head.method.as_str(), target, headers.into_iter(), body).ok()
}

/// Returns the host that the request was sent to, from the `Host` header or from `:authority` in HTTP/2.
pub(super) fn host(head: &Parts) -> &str {
    let authority = head.uri.authority().map(Authority::as_str);
    header_text(head, "host").or(authority).unwrap_or_default()
}

fn header_text<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    head.headers.get(name)?.to_str().ok()
}

/// Parses a timestamp such as `20231114T221320Z`.
fn parse_timestamp(date: &str) -> Option<SystemTime> {
    let is_basic = date.len() == 16
        && date.bytes().enumerate().all(|(n, b)| match n {
            8 => b == b'T',
            15 => b == b'Z',
            _ => b.is_ascii_digit(),
        });
    if !is_basic {
        return None;
    }
    let day = &date[..8];
    let time = &date[9..15];
    let text = format!(
        "{}-{}-{}T{}:{}:{}Z",
        &day[..4],
        &day[4..6],
        &day[6..],
        &time[..2],
        &time[2..4],
        &time[4..]
    );
    humantime::parse_rfc3339(&text).ok()
}

#[cfg(test)]
mod tests {
    use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
    use data_encoding::HEXLOWER;
    use hookgate_plugin_host::crypto::sha256;
    use http::Request;

    use super::*;

    const SECRET: &str = "a-secret-of-some-length";
    /// 2023-11-14T22:13:20Z.
    const NOON: u64 = 1_700_000_000_000;
    const BODY: &[u8] = b"{}";

    fn keys() -> AccessKeys {
        [("worker".to_owned(), AccessSecret::new(SECRET))].into()
    }

    /// Returns a request that is signed as a consumer would sign it, including the `user-agent` header.
    fn signed_request(date: &str, secret: &str, id: &str) -> Parts {
        let names = "host;user-agent;x-amz-date;x-amz-target";
        let request = Request::post("/")
            .header("host", "127.0.0.1:9324")
            .header("user-agent", "sdk")
            .header("via", "a proxy")
            .header("x-amz-date", date)
            .header("x-amz-target", "AmazonSQS.ListQueues");
        let mut head = request.body(()).unwrap().into_parts().0;
        let request = format!(
            "POST\n/\n\nhost:127.0.0.1:9324\nuser-agent:sdk\nx-amz-date:{date}\nx-amz-target:AmazonSQS.ListQueues\n\n{names}\n{}",
            HEXLOWER.encode(&sha256(BODY))
        );
        let request = HEXLOWER.encode(&sha256(request.as_bytes()));
        let scope = format!("{}/eu-west-1/sqs/aws4_request", &date[..8]);
        let to_sign = format!("{ALGORITHM}\n{date}\n{scope}\n{request}");
        let key = generate_signing_key(secret, parse_timestamp(date).unwrap(), "eu-west-1", "sqs");
        let signature = calculate_signature(key, to_sign.as_bytes());
        let authorization = format!(
            "{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}"
        );
        let authorization = authorization.parse().unwrap();
        head.headers.insert("authorization", authorization);
        head
    }

    fn region_or_error_code(head: &Parts, body: &[u8]) -> Result<String, &'static str> {
        let verify_result = verify(head, body, &keys(), NOON);
        verify_result
            .map(|signer| signer.region)
            .map_err(|error| error.code)
    }

    #[test]
    fn only_a_client_with_the_secret_is_authenticated() {
        let valid_request = signed_request("20231114T221320Z", SECRET, "worker");
        assert_eq!(
            region_or_error_code(&valid_request, BODY),
            Ok("eu-west-1".into())
        );
        assert_eq!(
            region_or_error_code(&valid_request, b"{ }"),
            Err("SignatureDoesNotMatch")
        );
        let other_request =
            signed_request("20231114T221320Z", "another-secret-of-length", "worker");
        assert_eq!(
            region_or_error_code(&other_request, BODY),
            Err("SignatureDoesNotMatch")
        );
        let unknown_key_request = signed_request("20231114T221320Z", SECRET, "nobody");
        assert_eq!(
            region_or_error_code(&unknown_key_request, BODY),
            Err("InvalidClientTokenId")
        );
        assert!(check_access_key_id(&valid_request, &keys()).is_ok());
        let key_error = check_access_key_id(&unknown_key_request, &keys()).unwrap_err();
        assert_eq!(
            key_error.code, "InvalidClientTokenId",
            "before its body is read"
        );
        let mut other_request = signed_request("20231114T221320Z", SECRET, "worker");
        let target = "AmazonSQS.PurgeQueue".parse().unwrap();
        other_request.headers.insert("x-amz-target", target);
        assert_eq!(
            region_or_error_code(&other_request, BODY),
            Err("SignatureDoesNotMatch")
        );
    }

    #[test]
    fn odd_targets_and_a_missing_host_are_rejected_without_a_panic() {
        let long_target = format!("/?{}", "!".repeat(60_000));
        for target in [
            "*",
            "example.com:80",
            "/../%zz?=&%ff&&a",
            "//",
            "http://a?b",
            "/{\"é}?é=|^`[]",
            &long_target,
        ] {
            let mut head = signed_request("20231114T221320Z", SECRET, "worker");
            head.uri = target.parse().unwrap();
            head.headers.remove("host");
            assert_eq!(
                region_or_error_code(&head, BODY),
                Err("SignatureDoesNotMatch")
            );
        }
    }

    #[test]
    fn a_signature_tolerates_five_minutes_of_clock_skew() {
        for (date, expected) in [
            ("20231114T221820Z", Ok("eu-west-1".to_owned())),
            ("20231114T221821Z", Err("SignatureDoesNotMatch")),
            ("20231114T220820Z", Ok("eu-west-1".to_owned())),
            ("20231114T220819Z", Err("SignatureDoesNotMatch")),
        ] {
            assert_eq!(
                region_or_error_code(&signed_request(date, SECRET, "worker"), BODY),
                expected
            );
        }
    }

    #[test]
    fn an_incomplete_signature_is_rejected_with_a_specific_error() {
        let mut head = signed_request("20231114T221320Z", SECRET, "worker");
        let authorization = head.headers["authorization"].to_str().unwrap().to_owned();
        for (from, to) in [
            ("Signature=", "Sig="),
            ("AWS4-HMAC-SHA256", "Basic"),
            (";x-amz-target", ""),
            ("host;", ""),
            ("/sqs/", "/sns/"),
            ("20231114/", "20231115/"),
        ] {
            let text = authorization.replacen(from, to, 1).parse().unwrap();
            head.headers.insert("authorization", text);
            assert_eq!(
                region_or_error_code(&head, BODY),
                Err("IncompleteSignature"),
                "{from}"
            );
        }
        head.headers.remove("authorization");
        assert_eq!(
            region_or_error_code(&head, BODY),
            Err("MissingAuthenticationToken")
        );
        let mut session = signed_request("20231114T221320Z", SECRET, "worker");
        let token = "token".parse().unwrap();
        session.headers.insert("x-amz-security-token", token);
        assert_eq!(
            region_or_error_code(&session, BODY),
            Err("InvalidClientTokenId")
        );
    }
}
