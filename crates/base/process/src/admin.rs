//! Access control and responses that the admin listeners of `serve`, the relay and the Rust `Consumer` share. Each adds its own routes.
//!
//! The listener is meant for the loopback interface or a private network, where a browser may still reach it. So it can
//! reject requests that come from a web page, including one whose host name was rebound to this address.

mod token;
mod token_file;

use std::net::IpAddr;

use bytes::Bytes;
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;

pub use token::{AdminToken, TokenError};
pub use token_file::{TOKEN_FILE, TokenDirectories};

/// A response of the admin listener.
pub type AdminResponse = Response<Full<Bytes>>;

/// The paths that health checks request. They need no token.
const PROBE_PATHS: [&str; 2] = ["/healthz", "/readyz"];

/// Who may use an admin listener. By default, it serves only health checks and metrics.
#[derive(Debug, Default)]
pub struct AdminAccess {
    /// The host names that are accepted in addition to IP addresses and `localhost`.
    pub hosts: Vec<String>,
    /// The value of `admin.token`, which scrapes need too.
    pub token: Option<AdminToken>,
    /// The tokens that are accepted if `admin.token` is not set.
    pub generated_tokens: Vec<AdminToken>,
}

/// The reason why a request is denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenied {
    /// The request has an `Origin` header.
    #[error(
        "rejected: the request has an Origin header, and this listener does not serve web pages"
    )]
    Origin,
    /// The `Host` header names an unknown host.
    #[error(
        "rejected: the Host header must be an IP address, localhost, or a name in `admin.hosts`"
    )]
    Host,
    /// The token is missing or wrong.
    #[error("rejected: send the token of `admin.token` as `Authorization: Bearer TOKEN`")]
    Token,
    /// The generated token is missing or wrong.
    #[error(
        "rejected: send the token in Hookgate's file `{TOKEN_FILE}` as `Authorization: Bearer TOKEN`\n\
         hint: run the command as Hookgate's user and with its configuration, or set `admin.token`"
    )]
    GeneratedToken,
    /// No token is configured, and none could be generated.
    #[error(
        "rejected: this process has no writable directory for a token, so it serves only health checks and metrics\n\
         hint: set `admin.token`"
    )]
    NoToken,
}

impl AccessDenied {
    /// Returns the 401 or 403 response.
    pub fn response(self) -> AdminResponse {
        let mut response = text(StatusCode::FORBIDDEN, format!("{self}\n"));
        if matches!(self, Self::Token | Self::GeneratedToken | Self::NoToken) {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
            let scheme = HeaderValue::from_static("Bearer");
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, scheme);
        }
        response
    }
}

impl AdminAccess {
    /// Applies `admin.hosts` and `admin.token`.
    pub fn new(hosts: Vec<String>, token: Option<AdminToken>) -> Self {
        Self {
            hosts,
            token,
            generated_tokens: Vec::new(),
        }
    }

    /// Generates tokens, unless `admin.token` is set. Call this after the stores have created their directories.
    pub fn generate_tokens(&mut self, directories: &TokenDirectories) {
        if self.token.is_none() {
            self.generated_tokens = directories.open();
        }
    }

    /// Denies a request that has an `Origin` header. Browsers add it to all requests but same-origin `GET` and `HEAD`.
    pub fn check_origin(head: &Parts) -> Result<(), AccessDenied> {
        if head.headers.contains_key(header::ORIGIN) {
            Err(AccessDenied::Origin)
        } else {
            Ok(())
        }
    }

    /// Denies a request for an unknown host name, which defeats DNS rebinding. A request that names no host passes,
    /// because it cannot come from a browser.
    pub fn check_host(&self, head: &Parts) -> Result<(), AccessDenied> {
        let headers = head.headers.get_all(header::HOST).iter();
        let authority = head
            .uri
            .authority()
            .map(|authority| Some(authority.as_str()));
        let mut hosts = headers.map(|host| host.to_str().ok()).chain(authority);
        if hosts.all(|host| host.is_some_and(|host| self.is_known(host))) {
            Ok(())
        } else {
            Err(AccessDenied::Host)
        }
    }

    fn is_known(&self, host: &str) -> bool {
        let Ok(authority) = host.parse::<Authority>() else {
            return false;
        };
        let host = authority.host();
        let bare_host = host.trim_start_matches('[').trim_end_matches(']');
        bare_host.parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || self
                .hosts
                .iter()
                .any(|known| known.eq_ignore_ascii_case(host))
    }

    /// Denies a request without a token, unless it is a health check, or a scrape while `admin.token` is not set. Returns
    /// whether the request has a token, so that the response may give details.
    pub fn check_token(&self, head: &Parts) -> Result<bool, AccessDenied> {
        let mut tokens = self.token.iter().chain(&self.generated_tokens);
        let authorization = head.headers.get(header::AUTHORIZATION);
        if authorization.is_some_and(|sent| tokens.any(|token| token.matches(sent))) {
            return Ok(true);
        }
        match head.uri.path() {
            path if PROBE_PATHS.contains(&path) => Ok(false),
            _ if self.token.is_some() => Err(AccessDenied::Token),
            "/metrics" => Ok(false),
            _ if self.generated_tokens.is_empty() => Err(AccessDenied::NoToken),
            _ => Err(AccessDenied::GeneratedToken),
        }
    }
}

/// Returns a response with this content type.
pub fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> AdminResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(content_type);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    response
}

/// Returns a plain text response.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> AdminResponse {
    response(status, "text/plain", body)
}

/// Returns the response to `/healthz`.
pub fn healthy() -> AdminResponse {
    text(StatusCode::OK, "ok\n")
}

/// Returns the response to `/metrics`.
pub fn metrics(encoded: String) -> AdminResponse {
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    response(StatusCode::OK, content_type, encoded)
}

/// Returns the response to an unknown path.
pub fn not_found() -> AdminResponse {
    text(StatusCode::NOT_FOUND, "not found\n")
}
