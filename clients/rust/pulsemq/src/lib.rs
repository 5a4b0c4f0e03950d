//! The tokio client for the PulseMQ message broker. Start with [`Client::connect`].
//!
//! ```no_run
#![doc = include_str!("../examples/hello.rs")]
//! ```

mod admin;
mod client;
mod consume;
mod error;
mod lifetime;
mod member;
mod net;
mod options;
#[cfg(feature = "otel")]
pub mod otel;
mod produce;
mod queue;
mod records;
mod scheduler;
mod waiting;

pub use admin::{Admin, TopicOptions};
pub use client::Client;
pub use consume::{Consumer, GroupConsumer, Reader};
pub use error::{Error, ErrorKind, PartitionNotice, Result};
#[cfg(feature = "security")]
pub use net::{Login, Tls};
pub use options::*;
pub use produce::{Delivery, Producer};
pub use pulsemq_protocol::{self as protocol, CatchUp, Code, Durability};
pub use queue::{QueueConsumer, QueueMessage, Settling};
pub use records::{Compression, Header, Message, Record, Stored, TopicPartition, When};
pub use scheduler::Schedule;
#[cfg(feature = "security")]
pub use tokio_rustls::rustls;
