//! A producer for tests without a broker.

use std::sync::Arc;

use bytes::Bytes;

use crate::waiting::Watched;
use crate::{Durability, Message, Record, Result, Sender, Stored};

/// A [`Sender`] that keeps messages in memory. Clones share the same messages.
#[derive(Clone, Default)]
pub struct Recorder(Arc<Watched<Vec<Record>>>);

impl Recorder {
    /// Returns the messages that have been sent, in order. Their attributes appear as headers.
    pub fn records(&self) -> Vec<Record> {
        self.0.lock().clone()
    }
}

impl Sender for Recorder {
    async fn send(&self, mut m: Message<'_>) -> Result<Stored> {
        m.keep_own_headers()?;
        m.add_attributes()?;
        let mut records = self.0.lock();
        let (partition, offset) = (m.partition.unwrap_or(0), records.len() as i64);
        records.push(Record {
            topic: m.topic.into(),
            partition,
            offset,
            timestamp: m.timestamp.unwrap_or(0),
            key: m.key.map(Bytes::copy_from_slice),
            value: m.value.map(Bytes::copy_from_slice),
            headers: m.headers,
        });
        let (durability, scheduled) = (Durability::NONE, m.deliver.is_some());
        Ok(Stored { partition, offset: Some(offset), durability, duplicate: false, scheduled })
    }
}
