//! Reads the header with which a TCP load balancer starts a connection: the PROXY protocol, versions 1 and 2.

use std::io;
use std::net::SocketAddr;

use proxy_header::{Error, ParseConfig, ProxyHeader};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

/// The maximum size of a header, in bytes. Those of cloud load balancers have a few hundred at most.
const MAX_HEADER: usize = 4 << 10;

/// The reason why a connection has no valid header.
#[derive(Debug, thiserror::Error)]
pub enum ProxyHeaderError {
    /// The connection failed, or was closed before its first byte.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The first bytes are something else.
    #[error("the connection does not start with one")]
    Invalid,
    /// The connection was closed or timed out.
    #[error("it did not arrive completely")]
    Incomplete,
    /// The header exceeds the size limit.
    #[error("it is longer than {MAX_HEADER} bytes")]
    TooLong,
}

/// Consumes the header and nothing after it. Returns the client's address, or `None` for the proxy's own connection, such as
/// a health check.
pub async fn read(stream: &mut TcpStream) -> Result<Option<SocketAddr>, ProxyHeaderError> {
    let mut buffer = vec![0; MAX_HEADER];
    let mut consumed_bytes = 0;
    while consumed_bytes < MAX_HEADER {
        let available_bytes = match stream.peek(&mut buffer[consumed_bytes..]).await? {
            0 if consumed_bytes == 0 => {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            0 => return Err(ProxyHeaderError::Incomplete),
            extra => consumed_bytes + extra,
        };
        let (client, end) =
            match ProxyHeader::parse(&buffer[..available_bytes], ParseConfig::default()) {
                Ok((header, length)) => (
                    Some(header.proxied_address().map(|addresses| addresses.source)),
                    length,
                ),
                Err(Error::BufferTooShort) => (None, available_bytes),
                Err(_) => return Err(ProxyHeaderError::Invalid),
            };
        consumed_bytes += stream.read_exact(&mut buffer[consumed_bytes..end]).await?;
        if let Some(client) = client {
            return Ok(client);
        }
    }
    Err(ProxyHeaderError::TooLong)
}
