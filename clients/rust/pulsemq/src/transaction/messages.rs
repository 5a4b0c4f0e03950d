//! Buffering and writing a transaction's messages.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;

use tokio::task::JoinSet;

use crate::error::{isolate, require};
use crate::net::{Cluster, Role, Topic};
use crate::protocol::{Acks, ProduceRequest, TransactionRef};
use crate::records::{Batch, Builder, Numbers, partition_for};
use crate::waiting::{random, retry, unix_millis};
use crate::{
    Code, Compression, Durability, ErrorKind, Message, OnResult, Result, Stored, TopicPartition,
};

const BATCH_BYTES_MAX: usize = 256 << 10;
const BATCH_RECORDS_MAX: usize = 8192;
const BUFFER_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
struct Partition {
    batch: Builder,
    sequence: i32, // of the batch's first message
}

#[derive(Default)]
pub struct Messages {
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Each topic's partition for messages without a key or ID.
    sticky: HashMap<Arc<str>, u32>,
    bytes: usize,
    /// Each callback with its message's partition.
    callbacks: Vec<(u32, OnResult)>,
    /// Whether some batches have been written and are no longer in memory.
    pub flushed: bool,
}

impl Messages {
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Validates a message, completes its headers and timestamp, and chooses its partition.
    pub async fn prepare(
        &mut self,
        cluster: &Cluster,
        m: &mut Message<'_>,
    ) -> Result<TopicPartition> {
        m.keep_own_headers()?;
        m.add_attributes()?;
        if m.deliver.is_some() {
            let text = "a transaction cannot delay a message; send a job that schedules it";
            return Err(ErrorKind::Refused(Code::INVALID_REQUEST).because(text));
        }
        let now = unix_millis(SystemTime::now());
        require(*m.timestamp.get_or_insert(now) >= 0, "the timestamp must not be negative")?;
        let (name, least) = (m.topic, m.partition.unwrap_or(0));
        if cluster.known(name).is_some_and(|topic| topic.partition(least).is_err()) {
            cluster.doubt(name); // the partition may have been added since
        }
        let topic = retry(cluster.options().request_timeout, || cluster.topic(name)).await?;
        topic.partition(least)?;
        let partition = match (m.partition, m.key.or(m.id.map(str::as_bytes))) {
            (Some(number), _) => number,
            (_, Some(key)) => partition_for(key, topic.partitions.len()),
            _ => *self.sticky.entry(topic.name.clone()).or_insert_with(|| any_partition(&topic)),
        };
        for interceptor in &cluster.options().interceptors {
            if let Some(callback) = interceptor.on_send(name, &mut m.headers) {
                self.callbacks.push((partition, callback));
            }
        }
        Ok(TopicPartition { topic: topic.name.clone(), partition })
    }

    /// Buffers a message, or returns false if the buffered ones must be written first.
    pub fn add(&mut self, to: &TopicPartition, m: &Message<'_>) -> bool {
        let headers = m.headers.iter().flat_map(|(k, v)| [Some(k.as_bytes()), v.as_deref()]);
        let size: usize = headers.chain([m.key, m.value]).flatten().map(<[u8]>::len).sum();
        if self.bytes > 0 && self.bytes + size > BUFFER_BYTES_MAX {
            return false;
        }
        let batch = &mut self.partitions.entry(to.clone()).or_default().batch;
        let before = batch.size();
        let added = batch.count < BATCH_RECORDS_MAX && batch.add(m, BATCH_BYTES_MAX);
        self.bytes += batch.size() - before;
        added
    }

    /// Starts a write for each buffered batch.
    pub fn write(
        &mut self,
        cluster: &Arc<Cluster>,
        reference: &TransactionRef,
        writes: &mut JoinSet<Result<()>>,
    ) {
        for (to, p) in self.partitions.iter_mut().filter(|(_, p)| p.batch.count > 0) {
            let (cluster, reference) = (cluster.clone(), reference.clone());
            writes.spawn(produce(cluster, reference, to.clone(), p.batch.seal(), p.sequence));
        }
    }

    pub fn discard_written(&mut self) {
        for p in self.partitions.values_mut() {
            p.sequence = advance(p.sequence, std::mem::take(&mut p.batch).count);
        }
        (self.bytes, self.flushed) = (0, true);
    }

    /// Gives the interceptors the transaction's outcome as the result of each send.
    pub fn report(&mut self, result: &Result<()>) {
        for (partition, callback) in self.callbacks.drain(..) {
            let (durability, duplicate, scheduled) = (Durability::SYNC, false, false);
            let stored = Stored { partition, offset: None, durability, duplicate, scheduled };
            isolate("an interceptor", || callback(result.clone().map(|()| stored)));
        }
    }
}

/// Chooses a random partition, preferring one with a leader.
fn any_partition(topic: &Topic) -> u32 {
    let led: Vec<_> = (0..).zip(&topic.partitions).filter(|(_, p)| p.leader != 0).collect();
    led.get(random() as usize % led.len().max(1)).map_or(0, |(number, _)| *number)
}

fn advance(sequence: i32, count: usize) -> i32 {
    sequence.wrapping_add(count as i32) & i32::MAX
}

/// Writes a batch. If it is too large for the topic, this writes its halves in order.
async fn produce(
    cluster: Arc<Cluster>,
    reference: TransactionRef,
    to: TopicPartition,
    batch: Builder,
    mut sequence: i32,
) -> Result<()> {
    let TransactionRef { producer_id, producer_epoch, .. } = reference;
    let (mut pending, mut looked_up) = (vec![batch], false);
    while let Some(batch) = pending.pop() {
        let numbers = Numbers { producer_id, producer_epoch, sequence };
        let bytes = batch.build(Compression::None, numbers);
        let attempt = || async {
            let place = cluster.topic(&to.topic).await?.place(to.partition);
            let request = ProduceRequest {
                topic_id: place.topic_id,
                partition: to.partition,
                leader_epoch: -1,
                acks: Acks::DURABLE,
                batch: bytes.clone(),
                transaction: Some(reference.clone()),
                ..Default::default()
            };
            cluster.with_leader(Role::Produce, &place, |live| live.ask(&request)).await
        };
        match retry(cluster.options().request_timeout, attempt).await {
            Ok(_) => sequence = advance(sequence, batch.count),
            // The topic may have been recreated with a new ID.
            Err(e) if e.code() == Code::UNKNOWN_TOPIC && !looked_up => {
                looked_up = true;
                pending.push(batch);
            }
            Err(e) if e.code() == Code::BATCH_TOO_LARGE && batch.count > 1 => {
                let records = Batch::split(bytes)?[0].records(&to)?;
                for half in records.chunks(records.len().div_ceil(2)).rev() {
                    let mut part = Builder::default();
                    for record in half {
                        part.add(&Message::exact_copy(record), usize::MAX);
                    }
                    pending.push(part.seal());
                }
            }
            Err(e) => return Err(e),
        }
    }
    Ok(())
}
