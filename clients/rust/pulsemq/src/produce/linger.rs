//! Deciding when a batch is sent: "Linger" in `docs/protocol/behaviour.md`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::buffer::{BatchId, Buffer, PendingBatch};
use crate::ProducerOptions;

/// Batches of idle partitions linger while this many partitions are sending.
const PLACES: usize = 4;

/// A queue takes a place during each attempt to send. Batches that are due don't wait for one, so
/// more than `PLACES` queues can be busy.
#[derive(Default)]
pub struct Gate {
    busy: BTreeSet<usize>,
    waiting: BTreeSet<(BatchId, usize)>, // the oldest first, and at most one per queue
    flushed: u64,                        // the last batch that a flush waits for
}

impl Buffer {
    /// Returns the rest of a batch's linger, or `None` if the batch is due.
    pub fn linger_left(&self, batch: &PendingBatch, options: &ProducerOptions) -> Option<Duration> {
        let left = options.linger.saturating_sub(batch.opened.elapsed());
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
        let blocked = |id| busy.len() >= PLACES || waiting.first().is_some_and(|w| w.0 < id);
        let verdict = match head {
            None => Err(Duration::MAX),
            Some((id, Some(left))) if blocked(id) => {
                waiting.insert((id, queue));
                self.queues[queue].waiting = Some(id);
                Err(left)
            }
            Some((id, _)) => {
                self.take_place(queue);
                Ok(id)
            }
        };
        self.offer_place();
        verdict
    }

    pub fn take_place(&mut self, queue: usize) {
        self.gate.busy.insert(queue);
    }

    pub fn free_place(&mut self, queue: usize) {
        self.gate.busy.remove(&queue);
        self.offer_place();
    }

    /// Wakes the sender of the oldest waiting batch, which then offers the next free place.
    fn offer_place(&self) {
        if let Some((_, oldest)) = self.gate.waiting.first()
            && self.gate.busy.len() < PLACES
        {
            self.queues[*oldest].wake.notify_one();
        }
    }

    /// Makes all batches due, and returns the number of the last one.
    pub fn end_lingers(&mut self) -> u64 {
        self.gate.flushed = self.last_batch;
        self.queues.iter().filter(|q| !q.batches.is_empty()).for_each(|q| q.wake.notify_one());
        self.last_batch
    }
}
