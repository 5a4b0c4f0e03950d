//! The running calls of a group's handler. A partition has one call at a time, apart from a hung one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Reader;
use super::sending::{Sending, end_after_sends};
use super::state::{Partition, PartitionId, State};
use crate::produce::Sends;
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
    /// The number of calls that have returned, and wait for their sends.
    pub waiting: usize,
    pub sending: Sending,
    /// The key is the name, because a partition can be lost and return with another ID.
    running: BTreeMap<TopicPartition, Running>,
    /// Canceled calls that have outlasted the poll interval. They keep a slot, but not their partition.
    hung: BTreeMap<TopicPartition, Running>,
    last_number: u64,
}

struct Running {
    number: u64,
    span: Span,
    start: Instant,
    /// Whether the log says that this is its partition's second hung call.
    warned: bool,
    /// Dropping this cancels the call.
    alive: Option<oneshot::Sender<()>>,
}

/// The records of a call.
#[derive(Clone)]
pub struct Span {
    pub id: PartitionId,
    moves: u64,
    pub offsets: Range<i64>,
}

impl Span {
    /// Returns the offsets that no seek, rewind or truncation has taken from the call.
    fn valid_offsets(&self, p: &Partition) -> Range<i64> {
        self.offsets.start..self.offsets.end.min(p.valid_below(self.moves))
    }

    /// Finishes the records or gives them back, unless their partition has been moved or lost.
    pub fn end(&self, reader: &Reader, state: &mut State, succeeded: bool) {
        let Some(p) = state.partitions.get_mut(&self.id) else { return };
        let offsets = self.valid_offsets(p);
        if offsets.is_empty() {
            return;
        }
        if succeeded {
            p.finish(offsets);
            state.redeliveries.note_progress();
        } else {
            reader.give_back(state, self.id, offsets.start);
        }
    }

    pub fn describe(
        &self,
        TopicPartition { topic, partition }: &TopicPartition,
        e: PayloadError,
    ) -> Error {
        let offset = self.offsets.start;
        let text = format!(
            "the handler failed at offset {offset} of topic {topic:?} partition {partition}: {e}"
        );
        ErrorKind::Handler.because(text).with_source(e)
    }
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
        call.span.end(reader, state, false);
        free_partition(state, call.span.id, &name);
        state.calls.hung.insert(name, call);
        state.notify();
    }
}

/// Lets a partition have another call.
fn free_partition(state: &mut State, id: PartitionId, name: &TopicPartition) {
    let same = state.partitions.contains_key(&id).then_some(id);
    if let Some(id) = same.or_else(|| state.find(name)) {
        state.rewinding |= state.partitions[&id].acks.block_commits();
        state.enqueue(id);
    }
}

/// One call of a handler. Dropping it returns its records to the consumer, unless it has succeeded.
pub struct Call {
    reader: Reader,
    number: u64,
    name: TopicPartition,
    span: Span,
    canceled: oneshot::Receiver<()>,
    outcome: Option<Result<Sends, PayloadError>>,
}

impl Call {
    /// Registers a call for records that were just taken. Don't drop it under the state's lock.
    pub fn start(
        reader: &Reader,
        state: &mut State,
        id: PartitionId,
        first: &Record,
        start: Instant,
    ) -> Self {
        let p = &state.partitions[&id];
        let span = Span { id, moves: p.moves, offsets: first.offset..p.position.offset };
        let (name, (alive, canceled)) = (p.place.name.clone(), oneshot::channel());
        state.calls.last_number += 1;
        let number = state.calls.last_number;
        let running =
            Running { number, span: span.clone(), start, warned: false, alive: Some(alive) };
        state.calls.running.insert(name.clone(), running);
        Self { reader: reader.clone(), number, name, span, canceled, outcome: None }
    }

    /// Runs the handler's future until it ends or the call is canceled.
    pub async fn run(mut self, work: impl Future<Output = Result<(), PayloadError>>) {
        let work = pin!(work);
        self.outcome = tokio::select! {
            biased;
            _ = &mut self.canceled => None,
            (outcome, sends) = Sends::collect(work) => Some(outcome.map(|()| sends)),
        };
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let Self { reader, name, span, outcome, number, .. } = self;
        let outcome = outcome.take().map(|outcome| outcome.map_err(|e| span.describe(name, e)));
        reader.0.state.update(|state| {
            state.away_since = (!state.calls.looping).then(Instant::now);
            if state.calls.hung.get(name).is_some_and(|call| call.number == *number) {
                state.calls.hung.remove(name);
                return;
            }
            let running = state.calls.running.remove(name);
            let canceled = running.is_none_or(|call| call.alive.is_none());
            match outcome.filter(|_| !canceled) {
                Some(Ok(sends)) => {
                    if state.manual
                        && let Some(p) = state.partitions.get_mut(&span.id)
                    {
                        p.collect(span.valid_offsets(p));
                    }
                    end_after_sends(reader, state, span, sends);
                }
                Some(Err(e)) => {
                    state.calls.failure.get_or_insert(e);
                    span.end(reader, state, false);
                }
                None => span.end(reader, state, false),
            }
            free_partition(state, span.id, name);
        });
    }
}
