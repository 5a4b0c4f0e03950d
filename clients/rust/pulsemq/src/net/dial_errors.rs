//! Describes failed connection attempts, starting with the cause.

use std::io::{
    self,
    ErrorKind::{ConnectionRefused, NotFound, TimedOut},
};
use std::net::IpAddr;

use super::address::Address;
use crate::{Error, ErrorKind};

/// Describes a socket error. `NotFound` stands for a host name that does not resolve.
pub fn at((host, port): &Address, cause: io::Error) -> Error {
    let reason = match cause.kind() {
        ConnectionRefused => "connection refused".into(),
        TimedOut => "connection timed out".into(),
        NotFound => "unknown host".into(),
        _ => cause.to_string(),
    };
    let mut e = ErrorKind::Unreachable.because(format!("{reason} at {host}:{port}"));
    e.socket = Some(cause.kind());
    e
}

/// Names the node in a socket error, and returns other errors unchanged. `unproven` is the node's
/// advertised address, or `None` if the client has reached the node before.
pub fn of_node(node: u32, e: Error, unproven: Option<&Address>, seeds: &[Address]) -> Error {
    let Some(cause) = e.socket else { return e };
    let misadvertised = unproven.is_some_and(|address| {
        cause == NotFound || (is_loopback(address) && !seeds.iter().any(is_loopback))
    });
    let state = if cause == ConnectionRefused && !misadvertised { "down" } else { "unreachable" };
    let hint = if misadvertised {
        ": check network.advertised-host (or listeners.NAME.advertised-host) on that node"
    } else {
        ""
    };
    ErrorKind::Unreachable.because(format!("node {node} is {state} ({e}){hint}"))
}

fn is_loopback((host, _): &Address) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[test]
fn only_a_suspect_address_gets_the_hint() {
    let (local, remote): (Address, Address) = (("127.0.0.1".into(), 9290), ("mq3".into(), 9090));
    let never_reached = |address: &Address, cause: io::ErrorKind, seed: &Address| {
        of_node(3, at(address, cause.into()), Some(address), std::slice::from_ref(seed)).to_string()
    };
    let hint = "check network.advertised-host (or listeners.NAME.advertised-host) on that node";
    assert_eq!(
        never_reached(&local, ConnectionRefused, &local),
        "node 3 is down (connection refused at 127.0.0.1:9290)"
    );
    assert_eq!(
        never_reached(&local, ConnectionRefused, &remote),
        format!("node 3 is unreachable (connection refused at 127.0.0.1:9290): {hint}")
    );
    assert_eq!(
        never_reached(&remote, NotFound, &local),
        format!("node 3 is unreachable (unknown host at mq3:9090): {hint}")
    );
}
