//! The running calls of a group's handler. A partition has one call at a time, apart from a hung one.

use std::collections::HashMap;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Reader;
use super::state::{PartitionId, State};
use crate::waiting::Guard;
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
    /// Canceled calls that have outlasted the poll interval. They keep a slot, but not their partition.
    hung: HashMap<TopicPartition, Running>,
    last_number: u64,
}

struct Running {
    number: u64,
    id: PartitionId,
    start: Instant,
    /// Whether the log says that this is its partition's second hung call.
    warned: bool,
    /// Dropping this cancels the call.
    alive: Option<oneshot::Sender<()>>,
}

impl Calls {
    pub fn count(&self) -> usize {
        self.running.len() + self.hung.len()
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
        let all = self.running.values().chain(self.hung.values());
        let canceled = all.clone().filter(|call| call.alive.is_none()).count();
        let has_slot = self.looping && self.failure.is_none() && canceled < self.concurrency;
        let counted = all.filter(|call| call.alive.is_some() || !has_slot);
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

/// Frees the partitions of canceled calls that have outlasted the poll interval. A partition's second
/// such call keeps it, so that a message that always hangs can't take all slots.
pub fn detach_hung(reader: &Reader, state: &mut Guard<'_, State>, group: &str, limit: Duration) {
    let Calls { running, hung, .. } = &mut state.calls;
    let mut detached = Vec::new();
    for (name, call) in running.iter_mut() {
        if call.alive.is_some() || call.start.elapsed() <= limit {
            continue;
        }
        if !hung.contains_key(name) {
            detached.push(name.clone());
        } else if !std::mem::replace(&mut call.warned, true) {
            log::warn!(
                "two calls of a partition are hung; this consumer won't read it until one returns \
                 (group {group:?}, topic {:?}, partition {})",
                name.topic,
                name.partition
            );
        }
    }
    for name in detached {
        let call = state.calls.running.remove(&name).expect("the call was just found");
        free_partition(reader, state, call.id, &name);
        state.calls.hung.insert(name, call);
        state.notify();
    }
}

/// Returns a call's unfinished records to the consumer, and lets its partition have another call.
fn free_partition(reader: &Reader, state: &mut State, id: PartitionId, name: &TopicPartition) {
    reader.return_unfinished(state, id);
    if let Some(id) = state.find(name) {
        state.rewinding |= state.partitions[&id].acks.block_commits();
        state.enqueue(id);
    }
}

/// One call of a handler. Dropping it returns its records to the consumer, unless it has succeeded.
pub struct Call {
    reader: Reader,
    number: u64,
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
        state.calls.last_number += 1;
        let (number, start) = (state.calls.last_number, Instant::now());
        let running = Running { number, id, start, warned: false, alive: Some(alive) };
        state.calls.running.insert(name.clone(), running);
        let (reader, offset) = (reader.clone(), first.offset);
        Self { reader, number, id, name, offset, canceled, outcome: None }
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
            state.away_since = Some(Instant::now());
            if state.calls.hung.get(&self.name).is_some_and(|call| call.number == self.number) {
                state.calls.hung.remove(&self.name);
                return;
            }
            let running = state.calls.running.remove(&self.name);
            let canceled = running.is_none_or(|call| call.alive.is_none());
            match outcome.filter(|_| !canceled) {
                Some(Ok(())) => {
                    state.partitions.entry(self.id).and_modify(|p| p.processed = p.position);
                }
                Some(Err(e)) => _ = state.calls.failure.get_or_insert(e),
                None => {}
            }
            free_partition(&self.reader, state, self.id, &self.name);
        });
    }
}
