//! Identifies a visitor by the session cookie or a single sign-on proxy, and rejects forms that other sites submit.

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use hookgate_api::{Actor, Api, Session};

use crate::client::{Problem, Result};

const COOKIE_NAME: &str = "hookgate_session";
const COOKIE_ATTRIBUTES: &str = "Path=/console; HttpOnly; SameSite=Lax";

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the `Set-Cookie` header that starts a session. `headers` are those of the sign-in form.
pub(crate) fn cookie(Session { value, seconds }: &Session, headers: &HeaderMap) -> String {
    set_cookie(COOKIE_NAME, value, *seconds, headers)
}

/// Returns the `Set-Cookie` header for any of the console's cookies.
pub(crate) fn set_cookie(name: &str, value: &str, seconds: u64, headers: &HeaderMap) -> String {
    // Unlike the connection, the origin also shows TLS that ends at a load balancer.
    let is_secure =
        header_text(headers, "origin").is_some_and(|origin| origin.starts_with("https:"));
    let secure = if is_secure { "; Secure" } else { "" };
    format!("{name}={value}; {COOKIE_ATTRIBUTES}; Max-Age={seconds}{secure}")
}

/// Returns the `Set-Cookie` header that removes the cookie.
pub(crate) fn expired_cookie() -> String {
    format!("{COOKIE_NAME}=; {COOKIE_ATTRIBUTES}; Max-Age=0")
}

pub(crate) fn session_cookie_value(headers: &HeaderMap) -> Option<&str> {
    cookie_value(headers, COOKIE_NAME)
}

/// Returns the value of a cookie. Other cookies need not be valid text.
pub(crate) fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers.get_all(header::COOKIE).iter();
    let mut pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.find_map(|pair| {
        str::from_utf8(pair)
            .ok()?
            .trim()
            .strip_prefix(name)?
            .strip_prefix('=')
    })
}

/// Returns the visitor, and whether a session identifies them. A valid session takes precedence over a proxy's header.
pub(crate) async fn identify(api: &Api, request: &Parts) -> Result<(Actor, bool)> {
    let mut reason = Problem::new(StatusCode::UNAUTHORIZED, "there is no session");
    if let Some(session) = session_cookie_value(&request.headers) {
        match api.sign_in().session_actor(session).await {
            Ok(actor) => return Ok((actor, true)),
            Err(problem) => reason = problem.into(),
        }
    }
    // During an outage, a portal's user must not silently become the operator whom a proxy names.
    if reason.status().is_server_error() {
        return Err(reason);
    }
    let peer = request.extensions.get::<IpAddr>();
    let actor = peer
        .map(|peer| api.sign_in().proxy_actor(&request.headers, *peer))
        .transpose()?;
    Ok((actor.flatten().ok_or(reason)?, false))
}

/// The value of `api.console_url`, as an extension of a request.
#[derive(Clone)]
pub(crate) struct ConsoleUrl(pub String);

impl ConsoleUrl {
    /// Returns whether this is the `Origin` that a browser sends, which omits the scheme's default port.
    fn is_origin(&self, origin: &str) -> bool {
        let url = self.0.to_ascii_lowercase();
        let default_port = if url.starts_with("https:") {
            ":443"
        } else {
            ":80"
        };
        !origin.is_empty()
            && origin.eq_ignore_ascii_case(url.strip_suffix(default_port).unwrap_or(&url))
    }
}

/// Fails unless the browser confirms that a page of this origin has submitted the form. `SameSite` alone would also admit
/// other ports and subdomains.
pub(crate) fn check_origin(request: &Parts) -> Result<()> {
    let headers = &request.headers;
    let host = request
        .uri
        .authority()
        .map(Authority::as_str)
        .or_else(|| header_text(headers, "host"));
    let origin = header_text(headers, "origin").unwrap_or_default();
    // Browsers send `Sec-Fetch-Site` only over TLS and to localhost.
    let is_same_origin = if let Some(site) = header_text(headers, "sec-fetch-site") {
        site == "same-origin"
    } else {
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        // A proxy may remove the port from `Host`, or replace the header.
        let console_url = request.extensions.get::<ConsoleUrl>();
        authority
            .zip(host)
            .is_some_and(|(authority, host)| authority.eq_ignore_ascii_case(host))
            || console_url.is_some_and(|url| url.is_origin(origin))
    };
    let rejection = || {
        Problem::new(
            StatusCode::FORBIDDEN,
            "the form was not sent from this console",
        )
        .with_hint("behind a proxy, set api.console_url to the proxy's URL")
    };
    is_same_origin.then_some(()).ok_or_else(rejection)
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    #[test]
    fn the_cookie_is_secure_if_the_browser_uses_tls() {
        let session = Session {
            value: "v".into(),
            seconds: 60,
        };
        let cookie_for_origin = |origin: &str| {
            let headers = HeaderMap::from_iter([(header::ORIGIN, origin.parse().unwrap())]);
            cookie(&session, &headers)
        };
        let insecure_cookie =
            "hookgate_session=v; Path=/console; HttpOnly; SameSite=Lax; Max-Age=60";
        assert_eq!(cookie_for_origin("http://console:8082"), insecure_cookie);
        assert_eq!(
            cookie_for_origin("https://console"),
            format!("{insecure_cookie}; Secure")
        );
    }

    #[test]
    fn forms_from_the_configured_url_are_accepted_whatever_the_host_header_is() {
        for (url, origin, is_accepted) in [
            ("http://Hooks:8888", "http://hooks:8888", true),
            ("http://hooks:80", "http://hooks", true),
            ("http://hooks:8888", "http://hooks:9999", false),
            ("https://hooks", "http://hooks", false),
        ] {
            let request = Request::post("/")
                .header("host", "upstream")
                .header("origin", origin);
            let (parts, ()) = request
                .extension(ConsoleUrl(url.into()))
                .body(())
                .unwrap()
                .into_parts();
            assert_eq!(check_origin(&parts).is_ok(), is_accepted, "{url} {origin}");
        }
    }

    #[test]
    fn only_forms_of_the_same_origin_are_accepted() {
        for (headers, is_accepted) in [
            (
                &[
                    ("sec-fetch-site", "same-origin"),
                    ("origin", "https://proxy"),
                ][..],
                true,
            ),
            (&[("origin", "http://Console:8082")], true),
            (
                &[
                    ("sec-fetch-site", "same-site"),
                    ("origin", "http://console:8082"),
                ],
                false,
            ),
            (&[("origin", "http://console:3000")], false),
            (&[("origin", "null")], false),
            (&[], false),
        ] {
            let request = Request::post("/").header("host", "console:8082");
            let request = headers.iter().fold(request, |request, (name, value)| {
                request.header(*name, *value)
            });
            let (parts, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(check_origin(&parts).is_ok(), is_accepted, "{headers:?}");
        }
    }
}
