//! Describes failed connection attempts, starting with the cause.

use std::io::{
    self,
    ErrorKind::{ConnectionRefused, NotFound, TimedOut},
};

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

/// Names the node in a socket error, and returns other errors unchanged.
pub fn of_node(node: u32, e: Error, reached_before: bool) -> Error {
    let Some(cause) = e.socket else { return e };
    let state = if cause == ConnectionRefused { "down" } else { "unreachable" };
    ErrorKind::Unreachable.because(if reached_before {
        format!("node {node} is {state} ({e})")
    } else {
        format!(
            "node {node} is down ({e}) or advertises the wrong address; check its \
             network.advertised-host and network.advertised-port (or listeners.NAME.*)"
        )
    })
}

#[test]
fn only_a_node_that_was_never_reached_gets_the_hint() {
    let refused = || at(&("mq3".into(), 9090), ConnectionRefused.into());
    let down = "node 3 is down (connection refused at mq3:9090)";
    assert_eq!(of_node(3, refused(), true).to_string(), down);
    let text = of_node(3, refused(), false).to_string();
    assert!(text.starts_with(down) && text.contains("network.advertised-port"), "{text}");
}
