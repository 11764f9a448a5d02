//! A port that is handed out stays free until its program opens it.

use std::collections::BTreeSet;
use std::net::TcpListener;

use hookgate_backends::process::free_port;

#[test]
fn no_port_is_handed_out_twice_or_given_away_by_the_system() {
    const COUNT: usize = 500;
    let handed: BTreeSet<_> = (0..COUNT).map(|_| free_port().unwrap()).collect();
    assert_eq!(handed.len(), COUNT);
    for _ in 0..COUNT {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(!handed.contains(&port), "{port}");
    }
}
