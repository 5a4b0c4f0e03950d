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

/// A header name and value. A name can appear more than once in a message.
pub type Header = (String, Option<Bytes>);

/// A topic name and partition number.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The topic name.
    pub topic: Arc<str>,
    /// The partition number.
    pub partition: u32,
}

/// A message to send. The producer copies it into its buffer.
#[derive(Clone, Debug, Default)]
pub struct Message<'a> {
    /// The destination topic.
    pub topic: &'a str,
    /// The destination partition. If unset, the key selects it. If there is no key either, the
    /// producer chooses.
    pub partition: Option<u32>,
    /// The timestamp in Unix milliseconds. If unset, the send time is used.
    pub timestamp: Option<i64>,
    /// The key. Messages with the same key go to the same partition, in order.
    pub key: Option<&'a [u8]>,
    /// The value. In a compacted topic, `None` is a tombstone that deletes the key.
    pub value: Option<&'a [u8]>,
    /// The headers. The prefix `mq-` is reserved. Headers that a consumed message can have are
    /// dropped, except for `mq-id`, which is rejected like any other name with that prefix.
    pub headers: Vec<Header>,
    /// The deduplication ID. The broker drops messages that repeat the ID within the topic's
    /// `dedup.window.ms`. If there is no key, the ID selects the partition.
    pub id: Option<&'a str>,
    /// When to deliver the message. A duration counts from when the broker receives it.
    pub deliver: Option<When>,
    /// When the message expires. A duration counts from the delivery time, by this machine's clock.
    pub expire: Option<When>,
    /// The priority, from 0 to 3. Queue groups deliver higher priorities first.
    pub priority: u8,
}

impl<'a> Message<'a> {
    /// Creates a message with a value and no key.
    pub fn new(topic: &'a str, value: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { topic, value: Some(value.as_ref()), ..Self::default() }
    }

    /// Sets the key.
    pub fn key(self, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { key: Some(key.as_ref()), ..self }
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }
}

/// The broker's acknowledgment of a stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The partition number.
    pub partition: u32,
    /// The offset, or `None` if the message is delayed or is a duplicate whose offset the broker no
    /// longer knows.
    pub offset: Option<i64>,
    /// How durable the message was when the broker acknowledged it: fsynced, written or in memory.
    pub durability: Durability,
    /// Whether the message was already stored by an earlier attempt or under the same ID.
    pub duplicate: bool,
    /// Whether the message is delayed and therefore has no partition or offset yet.
    pub scheduled: bool,
}

/// A message read from a topic. Its bytes share memory with the whole batch, so copy any that you
/// keep for a long time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The topic name.
    pub topic: Arc<str>,
    /// The partition number.
    pub partition: u32,
    /// The offset in the partition.
    pub offset: i64,
    /// The timestamp in Unix milliseconds.
    pub timestamp: i64,
    /// The key, if there is one.
    pub key: Option<Bytes>,
    /// The value, if there is one.
    pub value: Option<Bytes>,
    /// The headers, in the order they were sent.
    pub headers: Vec<Header>,
}

impl Record {
    /// Returns the value of the last header with the given name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rfind(|(key, _)| key == name)?.1.as_deref()
    }
}

/// Converts a consumed message into one that can be sent. Change its topic to forward it. The copy
/// has no deduplication ID, so the broker doesn't drop it as a duplicate.
impl<'a> From<&'a Record> for Message<'a> {
    fn from(r: &'a Record) -> Self {
        let mut message = Self::exact_copy(r);
        message.headers.retain(|(name, _)| name != "mq-id");
        message
    }
}

impl<'a> Message<'a> {
    /// Copies a record with all of its headers, to move it to another batch.
    pub(crate) fn exact_copy(r: &'a Record) -> Self {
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
