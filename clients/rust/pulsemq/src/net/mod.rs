//! Connections to brokers, and what is known of them.

mod address;
mod cluster;
mod connection;
mod dial_errors;
mod dialer;
mod failover;
#[cfg(test)]
pub mod fake;
mod keepalive;
#[cfg(feature = "security")]
mod login;
mod redirect;
mod silence;
mod suspects;
#[cfg(test)]
mod tests;
#[cfg(feature = "security")]
mod tls;

pub use address::parse_brokers;
pub use cluster::{Cluster, Place, Topic};
pub use connection::{Answer, Connection};
pub use dialer::Role;
pub use redirect::{TriedLeader, follow_redirects};
#[cfg(feature = "security")]
pub use {login::Login, tls::Tls};
