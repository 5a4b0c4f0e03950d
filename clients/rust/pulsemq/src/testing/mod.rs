//! Helpers for testing programs that use PulseMQ.

mod api;
mod broker;
mod node;
mod recorder;

pub use broker::{Broker, BrokerOptions};
pub use recorder::Recorder;
