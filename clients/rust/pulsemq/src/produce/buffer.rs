//! The records that a producer has taken and that have no result yet.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::delivery::{Outcome, Part};
use super::failures::ProducerFailures;
use super::linger::Gate;
use crate::net::Topic;
use crate::records::{Batch, Builder, Numbers};
use crate::waiting::Task;
use crate::{Compression, Message, ProducerOptions, Result, Stored, TopicPartition};

/// The number of a batch, and the index of the first record of this part of it.
pub type BatchId = (u64, usize);

#[derive(Clone)]
pub struct PendingBatch {
    pub id: BatchId,
    pub records: Builder,
    pub outcome: Arc<Outcome>,
    pub opened: Instant,
    pub opened_ms: i64, // by the clock that each record reads anyway
    pub numbers: Option<Numbers>,
    pub attempts: u32,
    pub unsure: u32, // attempts that may have stored it
}

impl PendingBatch {
    pub fn is_full(&self, options: &ProducerOptions) -> bool {
        self.records.count >= options.batch_records || self.records.size() >= options.batch_bytes
    }
}

/// The batches of one partition. Numbered ones come before the others.
pub struct Queue {
    pub name: TopicPartition,
    pub batches: VecDeque<PendingBatch>,
    pub bytes_max: usize,
    /// The size of the last finished batch, which predicts that of the next.
    pub last_bytes: usize,
    /// Of the last failure, until there is a success.
    pub cause: Option<crate::Error>,
    pub wake: Arc<Notify>,
    /// The batch under which the queue is waiting at the gate.
    pub waiting: Option<BatchId>,
}

/// Where the records of a topic go.
pub struct Route {
    pub topic: Arc<Topic>,
    pub queues: Vec<Option<usize>>, // by partition
    /// The queue for records without a key, while its batch takes them.
    pub sticky: Option<usize>,
    /// When the topic's age was last checked, by the clock that each record reads anyway.
    pub checked_ms: i64,
}

#[derive(Default)]
pub struct Buffer {
    pub routes: BTreeMap<Arc<str>, Route>,
    pub queues: Vec<Queue>,
    pub senders: Vec<Task>,
    pub gate: Gate,
    pub messages: usize,
    pub last_batch: u64,
    pub held: usize, // bytes
    pub failures: Arc<ProducerFailures>,
    pub closed: Option<crate::Error>,
    /// Every batch with its queue, the oldest first.
    pub pending: BTreeMap<BatchId, usize>,
}

impl Buffer {
    /// Gives a batch unless it has its result.
    pub fn batch(&mut self, queue: usize, id: BatchId) -> Option<&mut PendingBatch> {
        self.queues[queue].batches.iter_mut().find(|batch| batch.id == id)
    }

    /// Gives a result to the first batch that is chosen; false when there is none.
    pub fn finish(
        &mut self,
        queue: usize,
        chosen: impl Fn(&PendingBatch) -> bool,
        result: &Result<Stored>,
    ) -> bool {
        let Queue { batches, name, last_bytes, .. } = &mut self.queues[queue];
        let Some(batch) = batches.iter().position(chosen).and_then(|i| batches.remove(i)) else {
            return false;
        };
        let (first, count) = (batch.id.1, batch.records.count);
        let failed = result.as_ref().err().map(|e| {
            log::warn!("{e}; send to topic {:?} failed (messages: {count})", name.topic);
            Box::new(self.failures.add_batch(count, e))
        });
        *last_bytes = batch.records.size();
        self.messages -= count;
        self.pending.remove(&batch.id);
        self.held -= batch.records.size();
        let part = Part { range: first..first + count, first: result.clone(), failed };
        batch.outcome.update(|parts| parts.push(part));
        true
    }

    pub fn fail(&mut self, queue: usize, chosen: impl Fn(&PendingBatch) -> bool, e: &crate::Error) {
        while self.finish(queue, &chosen, &Err(e.clone())) {}
    }

    /// Stops sending, and fails all batches and later sends.
    pub fn abandon(&mut self, e: crate::Error) {
        self.senders.clear();
        (0..self.queues.len()).for_each(|queue| self.fail(queue, |_| true, &e));
        self.closed.get_or_insert(e);
    }

    /// Closes in on a record of the first batch that is to blame, and makes all small enough.
    pub fn halve(&mut self, queue: usize, limit: usize) {
        let Queue { batches, bytes_max, name, .. } = &mut self.queues[queue];
        *bytes_max = limit.min(*bytes_max);
        for mut batch in std::mem::take(batches) {
            if !batches.is_empty() && batch.records.size() <= *bytes_max {
                batches.push_back(batch);
                continue;
            }
            let bytes = batch.records.seal().build(Compression::None, Numbers::default());
            let records = Batch::split(bytes)
                .and_then(|b| b[0].records(name))
                .expect("the producer built this batch");
            let mut rest = &records[..];
            while !rest.is_empty() {
                let (mut part, first) =
                    (Builder::default(), batch.id.1 + records.len() - rest.len());
                let half = rest.iter().take(records.len().div_ceil(2));
                rest = &rest
                    [half.take_while(|r| part.add(&Message::exact_copy(r), *bytes_max)).count()..];
                self.held += part.size();
                self.pending.insert((batch.id.0, first), queue);
                batches.push_back(PendingBatch {
                    id: (batch.id.0, first),
                    records: part.seal(),
                    ..batch.clone()
                });
            }
            self.held -= batch.records.size();
        }
    }
}
