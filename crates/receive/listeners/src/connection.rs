//! The state that the requests of one connection share.

use std::net::IpAddr;
use std::sync::Arc;

use hookgate_tls::ClientChain;
use tokio::sync::Notify;

use super::budget::MemoryAccount;

/// A client's connection.
pub struct ConnectionInfo {
    /// The address in the PROXY header, or else that of the socket's peer.
    pub(super) peer: IpAddr,
    /// Whether the peer is a trusted proxy, whose forwarding headers count.
    pub(super) is_trusted: bool,
    /// `None` if the client was not asked for a certificate.
    pub(super) certificates: Option<ClientChain>,
    /// Closes the connection once its requests in flight have ended.
    pub(super) close: Notify,
    /// The connection's part of the memory budget.
    pub(super) memory: Arc<MemoryAccount>,
}

impl ConnectionInfo {
    pub(super) fn new(peer: IpAddr, is_trusted: bool) -> Self {
        Self {
            peer: peer.to_canonical(),
            is_trusted,
            certificates: None,
            close: Notify::new(),
            memory: Arc::default(),
        }
    }
}
