//! Tests that an allocated port stays free until the program that it is meant for opens it.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use hookgate_backends::process::free_port;

#[test]
fn no_port_is_allocated_twice_or_from_the_ephemeral_range() {
    const COUNT: usize = 500;
    let allocated: BTreeSet<_> = (0..COUNT).map(|_| free_port().unwrap()).collect();
    assert_eq!(allocated.len(), COUNT);
    for _ in 0..COUNT {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(!allocated.contains(&port), "{port}");
    }
}

#[test]
fn scripts_and_tests_that_run_side_by_side_get_different_ports() {
    const COUNT: usize = 300;
    const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/free_ports.py");
    let scripts = [(); 3].map(|()| {
        let mut script = Command::new(SCRIPT);
        script.arg(COUNT.to_string()).stdout(Stdio::piped());
        script.spawn().unwrap()
    });
    let mut allocated = BTreeSet::new();
    for script in scripts {
        allocated.extend((0..COUNT).map(|_| free_port().unwrap()));
        let printed = String::from_utf8(script.wait_with_output().unwrap().stdout).unwrap();
        let ports = printed.split_whitespace();
        allocated.extend(ports.map(|port| port.parse::<u16>().unwrap()));
    }
    assert_eq!(allocated.len(), 6 * COUNT);
}
