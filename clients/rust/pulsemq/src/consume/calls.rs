//! The running calls of a group's handler. A partition has one call at a time.

use std::collections::HashMap;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Reader;
use super::state::{PartitionId, State};
use crate::{Error, ErrorKind, PayloadError, Record, TopicPartition};

#[derive(Default)]
pub struct Calls {
    /// The maximum number of running calls.
    pub concurrency: usize,
    /// Whether a handler loop is running.
    pub looping: bool,
    /// The first error that ends the loop. No call starts after it.
    pub failure: Option<Error>,
    /// The key is the name, because a partition can be lost and return with another ID.
    running: HashMap<TopicPartition, Running>,
}

struct Running {
    start: Instant,
    /// Dropping this cancels the call.
    alive: Option<oneshot::Sender<()>>,
}

impl Calls {
    pub fn count(&self) -> usize {
        self.running.len()
    }

    pub fn has(&self, name: &TopicPartition) -> bool {
        !self.running.is_empty() && self.running.contains_key(name)
    }

    /// Returns whether a partition has a call whose result still counts.
    pub fn has_uncanceled(&self, name: &TopicPartition) -> bool {
        self.running.get(name).is_some_and(|call| call.alive.is_some())
    }

    /// Returns the start of the oldest call that the poll interval applies to. A canceled call that
    /// blocks its thread is exempt while the loop can start other calls.
    pub fn oldest_start(&self) -> Option<Instant> {
        let canceled = self.running.values().filter(|call| call.alive.is_none()).count();
        let has_slot = self.looping && self.failure.is_none() && canceled < self.concurrency;
        let counted = self.running.values().filter(|call| call.alive.is_some() || !has_slot);
        counted.map(|call| call.start).min()
    }

    /// Cancels a partition's call. It still counts as running until its future is dropped.
    pub fn cancel(&mut self, name: &TopicPartition) {
        if let Some(call) = self.running.get_mut(name) {
            call.alive = None;
        }
    }

    /// Cancels all calls, and returns whether any was not canceled before.
    pub fn cancel_all(&mut self) -> bool {
        self.running.values_mut().filter_map(|call| call.alive.take()).count() > 0
    }
}

/// One call of a handler. Dropping it returns its records to the consumer, unless it has succeeded.
pub struct Call {
    reader: Reader,
    id: PartitionId,
    name: TopicPartition,
    offset: i64, // of the first record
    canceled: oneshot::Receiver<()>,
    outcome: Option<Result<(), PayloadError>>,
}

impl Call {
    /// Registers a call for records that were just taken. Don't drop it under the state's lock.
    pub fn start(reader: &Reader, state: &mut State, id: PartitionId, first: &Record) -> Self {
        let name = TopicPartition { topic: first.topic.clone(), partition: first.partition };
        let (alive, canceled) = oneshot::channel();
        let running = Running { start: Instant::now(), alive: Some(alive) };
        state.calls.running.insert(name.clone(), running);
        Self { reader: reader.clone(), id, name, offset: first.offset, canceled, outcome: None }
    }

    /// Runs the handler's future until it ends or the call is canceled.
    pub async fn run(mut self, work: impl Future<Output = Result<(), PayloadError>>) {
        self.outcome = tokio::select! {
            biased;
            _ = &mut self.canceled => None,
            outcome = work => Some(outcome),
        };
    }

    fn describe(&self, e: PayloadError) -> Error {
        let (offset, TopicPartition { topic, partition }) = (self.offset, &self.name);
        let text = format!(
            "the handler failed at offset {offset} of topic {topic:?} partition {partition}: {e}"
        );
        ErrorKind::Handler.because(text).with_source(e)
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let outcome = self.outcome.take().map(|outcome| outcome.map_err(|e| self.describe(e)));
        self.reader.0.state.update(|state| {
            let running = state.calls.running.remove(&self.name);
            let canceled = running.is_none_or(|call| call.alive.is_none());
            match outcome.filter(|_| !canceled) {
                Some(Ok(())) => {
                    state.partitions.entry(self.id).and_modify(|p| p.processed = p.position);
                }
                Some(Err(e)) => _ = state.calls.failure.get_or_insert(e),
                None => {}
            }
            self.reader.return_unfinished(state, self.id);
            if let Some(id) = state.find(&self.name) {
                state.rewinding |= state.partitions[&id].acks.block_commits();
                state.enqueue(id);
            }
            state.away_since = Some(Instant::now());
        });
    }
}
