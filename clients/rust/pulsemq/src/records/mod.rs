//! What is sent and read, and its bytes.

mod attributes;
mod batch;
mod builder;
mod codec;
mod headers;
mod partitioner;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;

use crate::Durability;
pub use attributes::{SCHEDULE_PREFIX, When};
pub use batch::Batch;
pub use builder::{Builder, Numbers};
pub use codec::Compression;
pub use partitioner::partition_for;

/// A name, which may occur several times, and a value.
pub type Header = (String, Option<Bytes>);

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: u32,
}

/// A record to be sent. A producer copies it when it takes it.
#[derive(Clone, Debug, Default)]
pub struct Message<'a> {
    /// Where it goes.
    pub topic: &'a str,
    /// Without it the key decides, and without a key the producer.
    pub partition: Option<u32>,
    /// Unix milliseconds; now without it.
    pub timestamp: Option<i64>,
    /// Records with one key go to one partition.
    pub key: Option<&'a [u8]>,
    /// `None` deletes the key from a topic that is compacted.
    pub value: Option<&'a [u8]>,
    /// They keep their order.
    pub headers: Vec<Header>,
    /// Within `dedup.window.ms` only the first is stored. Without a key it chooses the partition.
    pub id: Option<&'a str>,
    /// Before which nobody gets it. A span counts from its arrival at the broker.
    pub deliver: Option<When>,
    /// From which on nobody gets it. A span counts from when it is due, by this machine's clock.
    pub expire: Option<When>,
    /// For queue groups, 0 to 3; higher goes first.
    pub priority: u8,
}

impl<'a> Message<'a> {
    /// A record with a value alone.
    pub fn new(topic: &'a str, value: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { topic, value: Some(value.as_ref()), ..Self::default() }
    }

    /// Gives it a key.
    pub fn key(self, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { key: Some(key.as_ref()), ..self }
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }
}

/// Where a record is stored, and how safely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The partition's number.
    pub partition: u32,
    /// `None` when the broker knows that it has the record, and no longer where.
    pub offset: Option<i64>,
    /// On disk, written, or in memory, as the topic demands.
    pub durability: Durability,
    /// An earlier attempt, or a record with its id, is stored at the offset.
    pub duplicate: bool,
    /// It waits for its time, and has no partition and offset yet.
    pub scheduled: bool,
}

/// A record as it was read. Its bytes share the memory of its batch: copy what is kept for long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: u32,
    /// Its place in the partition.
    pub offset: i64,
    /// Unix milliseconds.
    pub timestamp: i64,
    /// As it was sent.
    pub key: Option<Bytes>,
    /// As it was sent.
    pub value: Option<Bytes>,
    /// As they were sent.
    pub headers: Vec<Header>,
}

/// To send a record on, change the topic of this.
impl<'a> From<&'a Record> for Message<'a> {
    fn from(r: &'a Record) -> Self {
        let (key, value, headers) = (r.key.as_deref(), r.value.as_deref(), r.headers.clone());
        Self {
            topic: &r.topic,
            timestamp: Some(r.timestamp),
            key,
            value,
            headers,
            ..Self::default()
        }
    }
}
