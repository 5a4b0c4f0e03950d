//! The list of brokers that a program names.

use std::net::Ipv6Addr;

use crate::error::require;
use crate::{ErrorKind, Result};

const PORT_DEFAULT: u16 = 9090;

pub type Address = (String, u16);

pub fn parse_address(text: &str) -> Option<Address> {
    if text.parse::<Ipv6Addr>().is_ok() {
        return Some((text.into(), PORT_DEFAULT));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, port.parse().ok().filter(|p| *p > 0)?),
        _ => (text, PORT_DEFAULT),
    };
    if let Some(rest) = host.strip_prefix('[') {
        return Some((rest.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?.to_string(), port));
    }
    let wrong =
        host.is_empty() || host.contains(|c: char| c.is_whitespace() || "/@?#[]:".contains(c));
    (!wrong).then(|| (host.into(), port))
}

/// Gives whether the scheme asks for TLS, if there is one, and the addresses.
pub fn parse_brokers(text: &str) -> Result<(Option<bool>, Vec<Address>)> {
    // This error does not repeat the text, which may hold a secret.
    require(
        !text.contains('@'),
        "a broker address cannot contain a user name or password: set the login option",
    )?;
    let (tls, list) = match text.trim_end_matches('/').split_once("://") {
        Some((scheme, list)) if scheme.eq_ignore_ascii_case("mq") => (Some(false), list),
        Some((scheme, list)) if scheme.eq_ignore_ascii_case("mqs") => (Some(true), list),
        _ => (None, text),
    };
    let seeds = list.split(',').map(|part| parse_address(part.trim())).collect::<Option<_>>();
    let rule = format!("invalid broker list {text:?}: use mq://host:port,host:port or mqs://");
    Ok((tls, seeds.ok_or(ErrorKind::Invalid.because(rule))?))
}

#[test]
fn lists_of_brokers() {
    let seeds = [("a", 9090), ("b", 2), ("::1", 7), ("::2", 9090), ("::3", 9090)];
    let seeds = seeds.map(|(host, port)| (host.into(), port)).to_vec();
    assert_eq!(parse_brokers("MQS://a, b:2,[::1]:7,::2,[::3]/").unwrap(), (Some(true), seeds));
    assert!(!parse_brokers("mq://me:hush@a").unwrap_err().to_string().contains("hush"));
    for text in ["", "http://a", "a:0", "a:65536", "a:b", ":1", "a,,b", "user@a", "a/b"] {
        assert!(parse_brokers(text).is_err(), "{text}");
    }
}
