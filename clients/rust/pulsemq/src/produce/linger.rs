//! Deciding when a batch is sent: "Linger" in `docs/protocol/behaviour.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::buffer::{BatchId, Buffer, PendingBatch};
use crate::ProducerOptions;

/// Batches of idle partitions linger while this many partitions are sending.
const SLOTS: usize = 4;

/// The broker's cost is per batch, so the default linger grows with the number of busy partitions.
const LINGER_PER_PARTITION: Duration = Duration::from_micros(125);
/// Waiting batches nothing for a few callers that each await their own send.
const LINGER_PER_MESSAGE: Duration = Duration::from_micros(4);
const LINGER_MIN: Duration = Duration::from_millis(1);
const LINGER_MAX: Duration = Duration::from_millis(25);

impl ProducerOptions {
    /// The default `linger`. It stands for 1 ms, and up to 25 ms while thousands of messages are
    /// pending on many partitions.
    // The extra nanosecond distinguishes it from an application's own 1 ms.
    pub const ADAPTIVE_LINGER: Duration = Duration::from_nanos(1_000_001);
}

/// A queue takes a slot while it has requests in flight. Batches that are due don't wait for one, so
/// more than `SLOTS` queues can be busy.
#[derive(Default)]
pub struct Gate {
    busy: BTreeMap<usize, bool>, // true once the queue has sent a request
    waiting: BTreeSet<(BatchId, usize)>, // the oldest first, and at most one per queue
    flushed: u64,                // the last batch that a flush waits for
}

impl Buffer {
    /// Returns the rest of a batch's linger, or `None` if the batch is due.
    pub fn linger_left(&self, batch: &PendingBatch, options: &ProducerOptions) -> Option<Duration> {
        let linger = if options.linger == ProducerOptions::ADAPTIVE_LINGER {
            (LINGER_PER_PARTITION * self.gate.busy.len() as u32)
                .min(LINGER_PER_MESSAGE * self.messages as u32)
                .clamp(LINGER_MIN, LINGER_MAX)
        } else {
            options.linger
        };
        let left = linger.saturating_sub(batch.opened.elapsed());
        let fills = batch.records.is_open() && !batch.is_full(options);
        (fills && batch.id.0 > self.gate.flushed && !left.is_zero()).then_some(left)
    }

    /// Admits the first batch of an idle queue, or returns the longest time to wait for a wakeup.
    pub fn admit(&mut self, queue: usize, options: &ProducerOptions) -> Result<BatchId, Duration> {
        if let Some(id) = self.queues[queue].waiting.take() {
            self.gate.waiting.remove(&(id, queue));
        }
        let head = self.queues[queue].batches.front().map(|b| (b.id, self.linger_left(b, options)));
        let Gate { busy, waiting, .. } = &mut self.gate;
        let blocked = |id| busy.len() >= SLOTS || waiting.first().is_some_and(|w| w.0 < id);
        let verdict = match head {
            None => Err(Duration::MAX),
            Some((id, Some(left))) if blocked(id) => {
                waiting.insert((id, queue));
                self.queues[queue].waiting = Some(id);
                Err(left)
            }
            Some((id, _)) => {
                busy.insert(queue, false);
                Ok(id)
            }
        };
        self.offer_slot();
        verdict
    }

    pub fn has_slot_for(&self, queue: usize) -> bool {
        self.gate.busy.len() < SLOTS || self.gate.busy.contains_key(&queue)
    }

    pub fn take_slot(&mut self, queue: usize) {
        self.gate.busy.insert(queue, true);
    }

    pub fn free_unused_slot(&mut self, queue: usize) {
        if self.gate.busy.get(&queue) == Some(&false) {
            self.free_slot(queue);
        }
    }

    pub fn free_slot(&mut self, queue: usize) {
        self.gate.busy.remove(&queue);
        self.offer_slot();
    }

    /// Wakes the sender of the oldest waiting batch, which then offers the next free slot.
    fn offer_slot(&self) {
        if let Some((_, oldest)) = self.gate.waiting.first()
            && self.gate.busy.len() < SLOTS
        {
            self.queues[*oldest].wake.notify_one();
        }
    }

    /// Makes all batches due, and returns the number of the last one.
    pub fn end_lingers(&mut self) -> u64 {
        for (_, queue) in self.pending.range((self.gate.flushed + 1, 0)..) {
            self.queues[*queue].wake.notify_one();
        }
        self.gate.flushed = self.last_batch;
        self.last_batch
    }
}
