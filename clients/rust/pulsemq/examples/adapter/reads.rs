//! Reading as an application does, which includes the acks of a group's messages.

use std::collections::BTreeMap;
use std::sync::Mutex;

use pulsemq::{GroupConsumer, Reader, Record, Result};

use crate::fields::Fields;

pub struct Reads {
    pub reader: Reader,
    /// Whether this is a group in default mode, whose reads first ack the previous one.
    pub acks_each_read: bool,
    is_group: bool,
    records: Mutex<Records>,
}

#[derive(Default)]
struct Records {
    last: Option<Record>,
    /// The partition and offset of the last read, if its message is held and has no ack.
    open: Option<(u32, i64)>,
    /// The messages that the adapter acks by itself.
    returned: Vec<Record>,
    held: BTreeMap<(u32, i64), Record>,
}

impl Reads {
    pub fn of_consumer(reader: &Reader) -> Self {
        let (reader, records) = (reader.clone(), Mutex::default());
        Self { reader, acks_each_read: false, is_group: false, records }
    }

    pub fn of_group(reader: &Reader, manual: bool) -> Self {
        Self { acks_each_read: !manual, is_group: true, ..Self::of_consumer(reader) }
    }

    pub async fn recv(&self, f: &Fields) -> Option<Result<Record>> {
        if self.acks_each_read {
            self.ack_returned();
        }
        let next = self.reader.recv().await;
        if let (Some(Ok(record)), true) = (&next, self.is_group) {
            let mut records = self.records.lock().unwrap();
            // Without its payload, a kept message doesn't count as the client's memory.
            let (topic, headers) = (record.topic.clone(), Vec::new());
            let record = Record { topic, key: None, value: None, headers, ..*record };
            records.last = Some(record.clone());
            let hold = f.get("hold") == Some(true);
            records.open = hold.then_some((record.partition, record.offset));
            if hold {
                records.held.insert((record.partition, record.offset), record);
            } else {
                records.returned.push(record);
            }
        }
        next
    }

    pub fn ack_returned(&self) {
        self.reader.ack_batch(&std::mem::take(&mut self.records.lock().unwrap().returned));
    }

    pub fn ack_held(&self, f: &Fields) {
        let Records { held, open, .. } = &mut *self.records.lock().unwrap();
        let key = |offset: &str| (f.number("partition"), offset.parse().unwrap());
        let keys: Vec<_> = f.text("offsets").split(',').map(key).collect();
        open.take_if(|open| keys.contains(open));
        match keys[..] {
            [key] => self.reader.ack(&held[&key]),
            _ => self.reader.ack_batch(keys.iter().map(|key| &held[key])),
        }
    }

    /// Exits a loop at the open message. The adapter's reads call `recv`, which is not a loop, so a
    /// loop first reads that message again.
    pub async fn leave(&self, group: &GroupConsumer) -> Result<()> {
        let Records { open, last, .. } = std::mem::take(&mut *self.records.lock().unwrap());
        if let Some(Record { topic, partition, offset, .. }) = open.and(last) {
            group.seek(&topic, partition, offset)?;
            let mut records = group.records();
            drop(records.recv().await.transpose()?);
        }
        Ok(())
    }

    /// Returns the message that a transaction acks, which the adapter then doesn't ack.
    pub fn for_transaction(&self, f: &Fields) -> Record {
        let mut records = self.records.lock().unwrap();
        let record = match f.get("offset") {
            Some(offset) => records.held[&(f.number("partition"), offset)].clone(),
            None => records.last.clone().expect("next comes first"),
        };
        records.returned.retain(|other| *other != record);
        record
    }
}
