//! The tokio client for the PulseMQ message broker. Start with [`Client::connect`].
//!
//! ```no_run
#![doc = include_str!("../examples/hello.rs")]
//! ```
//!
//! # Tracing
//!
//! The `tracing` feature creates these spans, with the target `pulsemq`:
//!
//! | Span | Level | Covers | Fields |
//! |---|---|---|---|
//! | `send` | debug | A send, until its result | `topic`, `partition`, `offset`, `error` |
//! | `process` | info | A handler or responder | `topic`, `partition`, `offset`, `group`, `failed` |

mod admin;
#[cfg(test)]
mod admin_tests;
mod client;
mod consume;
mod error;
#[cfg(test)]
mod growth_tests;
mod lifetime;
mod member;
mod net;
mod options;
#[cfg(feature = "otel")]
pub mod otel;
mod outage;
mod payload;
mod produce;
mod queue;
mod records;
mod requester;
mod responder;
#[cfg(test)]
mod resume_tests;
mod scheduler;
#[cfg(feature = "tracing")]
mod spans;
mod starts;
#[cfg(test)]
mod test_log;
#[cfg(feature = "testing")]
pub mod testing;
mod transaction;
mod waiting;

pub use admin::{Admin, TopicOptions};
pub use client::Client;
pub use consume::{Consumer, GroupConsumer, GroupDelivery, Reader, Records};
pub use error::{Error, ErrorKind, PartitionNotice, Result};
#[cfg(feature = "security")]
pub use net::{Login, Tls};
pub use options::*;
#[cfg(feature = "serde")]
pub use payload::Json;
pub use payload::{Deserializer, PayloadError, Sender, Serializer, TypedProducer};
pub use produce::{Delivery, Producer};
pub use pulsemq_protocol::{self as protocol, CatchUp, Code, Durability};
pub use queue::{JobError, QueueConsumer, QueueMessage, Settling};
pub use records::{Compression, Header, Message, Record, Stored, TopicPartition, When};
pub use requester::Requester;
pub use scheduler::Schedule;
#[cfg(feature = "security")]
pub use tokio_rustls::rustls;
pub use transaction::{Transaction, TransactionOptions};
