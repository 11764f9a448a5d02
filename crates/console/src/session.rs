//! Keeps a visitor's token in an encrypted cookie, and rejects forms that other sites submit.
//!
//! The API checks the token for every page, so a session ends when its token is revoked or expires, at any gateway.

use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use hookgate_control::Api;
use hookgate_process::clock::SharedClock;

use crate::client::{Problem, Result};

const COOKIE: &str = "hookgate_session";
const ATTRIBUTES: &str = "Path=/console; HttpOnly; SameSite=Lax";
const LIFETIME_SECONDS: u64 = 12 * 60 * 60;

pub(crate) struct Sessions {
    pub api: Arc<Api>,
    pub clock: SharedClock,
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

impl Sessions {
    /// Returns the `Set-Cookie` header that starts a session. `headers` are those of the sign-in form.
    pub fn start(&self, token: &str, headers: &HeaderMap) -> Result<String> {
        let end = self.clock.wall_ms() + LIFETIME_SECONDS * 1000;
        let value = self.api.encrypt(COOKIE, &format!("{end} {token}"));
        let value = value.map_err(|_| {
            Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the session cannot be created",
            )
        })?;
        // Unlike the connection, the origin also shows TLS that ends at a load balancer.
        let is_secure = text(headers, "origin").is_some_and(|origin| origin.starts_with("https:"));
        let secure = if is_secure { "; Secure" } else { "" };
        Ok(format!(
            "{COOKIE}={value}; {ATTRIBUTES}; Max-Age={LIFETIME_SECONDS}{secure}"
        ))
    }

    /// Returns the `Set-Cookie` header that ends a session.
    pub fn end() -> String {
        format!("{COOKIE}=; {ATTRIBUTES}; Max-Age=0")
    }

    /// Returns the token of a request's session, unless that has expired.
    pub fn token(&self, headers: &HeaderMap) -> Option<String> {
        let lines = headers
            .get_all(header::COOKIE)
            .iter()
            .map(|line| String::from_utf8_lossy(line.as_bytes()));
        let plain = lines.into_iter().find_map(|line| {
            let value = line
                .split(';')
                .find_map(|pair| pair.trim().strip_prefix(COOKIE)?.strip_prefix('='))?;
            self.api.decrypt(COOKIE, value)
        })?;
        let (end, token) = plain.split_once(' ')?;
        (self.clock.wall_ms() < end.parse().ok()?).then(|| token.to_owned())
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
        .or_else(|| text(headers, "host"));
    let origin = text(headers, "origin").and_then(|origin| Some(origin.split_once("://")?.1));
    // Browsers send `Sec-Fetch-Site` only over TLS and to localhost.
    let is_own = match text(headers, "sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => origin
            .zip(host)
            .is_some_and(|(origin, host)| origin.eq_ignore_ascii_case(host)),
    };
    let rejection = || {
        Problem::new(
            StatusCode::FORBIDDEN,
            "the form was not sent from this console",
        )
        .with_hint("a proxy in front of the console must use TLS, or keep the Host header")
    };
    is_own.then_some(()).ok_or_else(rejection)
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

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
