//! Connections to brokers, and what is known of them.

mod address;
mod cluster;
mod connection;
mod dial_errors;
mod dialer;
#[cfg(test)]
pub mod fake;
mod keepalive;
mod leader_watch;
#[cfg(test)]
mod leader_watch_tests;
#[cfg(feature = "security")]
mod login;
mod redirect;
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
