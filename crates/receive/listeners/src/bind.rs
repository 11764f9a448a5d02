//! Opens the listening sockets.

use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

/// The number of connections that may wait to be accepted. The kernel lowers it to `net.core.somaxconn`. A burst overflows
/// the 128 of [`TcpListener::bind`], and a client whose SYN is dropped tries again only after a second.
const LISTEN_BACKLOG: u32 = 65_535;

/// The error returned when a listener cannot bind to its address.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {reason}\nhint: {}", bind_error_hint(reason, *.address, .key))]
pub struct ListenError {
    address: SocketAddr,
    key: &'static str,
    #[source]
    reason: std::io::Error,
}

fn bind_error_hint(reason: &std::io::Error, address: SocketAddr, key: &str) -> String {
    match reason.kind() {
        std::io::ErrorKind::AddrInUse => {
            format!(
                "another process is using port {}; stop it or choose another `{key}`",
                address.port()
            )
        }
        std::io::ErrorKind::PermissionDenied => {
            "ports below 1024 need the capability CAP_NET_BIND_SERVICE".into()
        }
        _ => format!("check the address in `{key}`"),
    }
}

/// Binds a listener to `address`. `key` is the configuration key that error messages refer to.
pub fn listen(address: SocketAddr, key: &'static str) -> Result<TcpListener, ListenError> {
    bind(address).map_err(|reason| ListenError {
        address,
        key,
        reason,
    })
}

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    // Lets a restarted process bind while the connections of the previous one are still closing.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(LISTEN_BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpStream;
    use tokio::time::timeout;

    use super::*;

    fn listen_on_free_port() -> (TcpListener, SocketAddr) {
        let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = listen(any_port, "server.listen").unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    #[tokio::test]
    async fn a_burst_of_connections_waits_to_be_accepted() {
        let kernel_limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn")
            .map_or(128, |text| text.trim().parse().unwrap());
        let (_listener, address) = listen_on_free_port();
        // Nothing is accepted, so a connection that does not fit is never established. A closed one keeps its place.
        for count in 0..kernel_limit.min(1000) {
            timeout(Duration::from_secs(30), TcpStream::connect(address))
                .await
                .unwrap_or_else(|_| panic!("only {count} connections can wait"))
                .unwrap();
        }
    }

    #[tokio::test]
    async fn a_restart_can_use_a_port_whose_old_connections_are_still_closing() {
        let (listener, address) = listen_on_free_port();
        let mut client = TcpStream::connect(address).await.unwrap();
        drop(listener.accept().await.unwrap());
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        drop(listener);
        let new_listener = listen(address, "server.listen").unwrap();
        assert_eq!(new_listener.local_addr().unwrap(), address);
    }
}
