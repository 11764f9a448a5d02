//! Logs connections that the gateway closes before they have sent a valid request. These connections cannot be
//! attributed to a source.
//!
//! A peer that connects and then disconnects, such as a load balancer's health check, is not logged as a rejection.

use std::error::Error;
use std::net::SocketAddr;

use hookgate_ingest::sender::proxy_protocol::ProxyHeaderError;
use hookgate_net::limits::ConnectionLimits;
use hookgate_telemetry::Telemetry;

/// The log target of this module.
const LOG_TARGET: &str = "hookgate::http";

/// The error for a request head that started to arrive but was not completed in time.
#[derive(Debug, thiserror::Error)]
#[error("the request headers did not arrive in time")]
pub(super) struct HeaderTimeout;

/// Logs a connection that was closed because its IP address has reached the connection limit.
pub(super) fn report_crowded(from: SocketAddr, limits: &ConnectionLimits, telemetry: &Telemetry) {
    if let Some(line) = telemetry.count_closed_connection("too-many-connections") {
        tracing::warn!(
            target: LOG_TARGET,
            %from, max_connections_per_address = limits.max_connections_per_address, left_out = line.suppressed,
            "too many connections from one address: closed (`server.max_connections_per_address`)"
        );
    }
}

/// Logs the error that ended a connection. `read` is the number of bytes received of the last request head.
pub(super) fn log_close(
    error: &(dyn Error + 'static),
    from: SocketAddr,
    read: usize,
    limits: &ConnectionLimits,
    telemetry: &Telemetry,
) {
    tracing::debug!(target: LOG_TARGET, %error, "connection ended");
    let Some(cause) = CloseCause::from_error(error) else {
        return;
    };
    let Some(line) = telemetry.count_closed_connection(cause.kind()) else {
        return;
    };
    let left_out = line.suppressed;
    match cause {
        CloseCause::LargeHead => tracing::warn!(
            target: LOG_TARGET,
            %from, read, max_header_bytes = limits.max_header_bytes, max_headers = limits.max_headers, %error, left_out,
            "request headers too large or too many: refused with 431, or with 414 if the URL is too long \
             (`server.max_header_bytes`, `server.max_headers`)"
        ),
        CloseCause::SlowHead => tracing::info!(
            target: LOG_TARGET,
            %from, read, header_timeout = ?limits.header_timeout, left_out,
            "request headers timed out: connection closed (`server.header_timeout`)"
        ),
        CloseCause::NotHttp => tracing::info!(
            target: LOG_TARGET,
            %from, %error, left_out,
            "malformed HTTP, or TLS to a listener without it: refused with 400"
        ),
        CloseCause::ProxyHeader => tracing::warn!(
            target: LOG_TARGET,
            %from, %error, left_out,
            "no valid PROXY header from a trusted proxy: connection closed (`server.proxy_protocol`)"
        ),
        CloseCause::Tls => tracing::info!(
            target: LOG_TARGET,
            %from, %error, left_out,
            "no TLS handshake: closed; the sender may be using plain HTTP, or may not trust \
             `server.tls_certificate`"
        ),
    }
}

/// The reason why the gateway rejected a connection.
#[derive(Clone, Copy)]
enum CloseCause {
    LargeHead,
    SlowHead,
    NotHttp,
    ProxyHeader,
    Tls,
}

impl CloseCause {
    /// Classifies a connection error. Returns `None` if it is not a rejection, for example because the peer
    /// disconnected.
    fn from_error(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(error) = error.downcast_ref::<hyper::Error>() {
            return if error.is_parse_too_large() {
                Some(Self::LargeHead)
            } else {
                error.is_parse().then_some(Self::NotHttp)
            };
        }
        if let Some(error) = error.downcast_ref::<std::io::Error>() {
            return error.get_ref()?.is::<rustls::Error>().then_some(Self::Tls);
        }
        if let Some(error) = error.downcast_ref::<ProxyHeaderError>() {
            return (!matches!(error, ProxyHeaderError::Io(_))).then_some(Self::ProxyHeader);
        }
        error.is::<HeaderTimeout>().then_some(Self::SlowHead)
    }

    fn kind(self) -> &'static str {
        match self {
            Self::LargeHead => "head-too-large",
            Self::SlowHead => "head-too-slow",
            Self::NotHttp => "not-http",
            Self::ProxyHeader => "proxy-header",
            Self::Tls => "tls",
        }
    }
}
