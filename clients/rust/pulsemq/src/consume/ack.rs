//! Finishing a group's messages, and giving back those that were not finished: "When a record is
//! finished" in `docs/protocol/behaviour.md`.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::Reader;
use super::state::{Partition, PartitionId, State};
use crate::waiting::Guard;
use crate::{Error, ErrorKind, Record, TopicPartition};

/// The number of distinct deadlines in a poll interval. Messages with one deadline share a run,
/// which bounds the memory of a loop that never acks.
const DEADLINES_MAX: u32 = 1000;

pub const ADD_ACK: &str = "Add group.ack(&record) or delivery.ack() after you process or skip it, \
                           or use group.handle()";
const ADD_ACK_OR_MANUAL_MODE: &str = "Add group.ack(&record) after you process or skip it, or use \
    group.handle(). To ack later, as with tasks, set commit_interval to None";

/// Returns the error for a message that was not acked.
pub fn unfinished(name: &TopicPartition, offset: i64, when: &str, advice: &str) -> Error {
    let TopicPartition { topic, partition } = name;
    ErrorKind::Unfinished.because(format!(
        "{topic}/{partition} offset {offset} was not acked {when}, and will be redelivered. {advice}"
    ))
}

/// The message that a read has returned.
#[derive(Clone, Copy)]
pub struct Read {
    pub id: PartitionId,
    pub offset: i64,
    /// The partition's number of moves at that time.
    pub moves: u64,
    /// Whether the next read fails while the message is open.
    pub blocks_next: bool,
    /// Whether a stream has returned it as a delivery.
    pub streamed: bool,
}

/// The time by which the application must ack its messages.
pub struct Deadlines {
    poll_interval: Duration,
    /// The deadline of a message that is delivered now.
    pub current: Instant,
    /// When `current` becomes too early for new messages.
    renew_at: Instant,
    /// No open message is overdue before this time.
    earliest: Instant,
}

impl Deadlines {
    pub fn new(poll_interval: Duration) -> Self {
        let poll_interval = poll_interval.min(Duration::from_secs(1 << 30));
        let now = Instant::now();
        let first = now + poll_interval;
        Self { poll_interval, current: first, renew_at: now, earliest: first }
    }

    pub fn advance(&mut self, now: Instant) {
        if now > self.renew_at {
            self.renew_at = now + self.poll_interval / DEADLINES_MAX;
            self.current = self.renew_at + self.poll_interval;
        }
    }
}

impl Partition {
    /// Finishes open messages. A partition that awaits a rewind has already given them back.
    #[inline]
    pub fn finish(&mut self, offsets: Range<i64>) {
        if !self.acks.rewind {
            self.open.remove(offsets);
        }
    }
}

impl State {
    /// Returns whether a partition has open messages that no running handler call covers.
    pub fn awaits_ack(&self, p: &Partition) -> bool {
        !p.open.is_empty() && !p.acks.rewind && !self.calls.has(&p.place.name)
    }

    /// Returns the error for the first message that awaits an ack in a chosen partition.
    pub fn first_unacked(
        &self,
        when: &str,
        chosen: impl Fn(PartitionId, &Partition) -> bool,
    ) -> Option<Error> {
        let (_, p) = self.touched().find(|(id, p)| self.awaits_ack(p) && chosen(*id, p))?;
        Some(unfinished(&p.place.name, p.first_open().offset, when, ADD_ACK))
    }

    /// Returns whether a read can skip [`check_read`](Self::check_read).
    #[inline]
    pub fn may_read(&self, previous: Option<Read>, now: Instant) -> bool {
        self.dropped.is_none()
            && previous.is_none_or(|read| !read.blocks_next)
            && self.deadlines.as_ref().is_none_or(|deadlines| now < deadlines.earliest)
    }

    /// Returns the error if the previous read, or an open message, keeps a read from starting.
    pub fn check_read(&mut self, previous: Option<Read>, now: Instant) -> Option<Error> {
        if let Some(e) = self.dropped.take() {
            return Some(e);
        }
        if let Some(Read { id, offset, blocks_next: true, .. }) = previous
            && let Some(p) = self.partitions.get(&id)
            && self.awaits_ack(p)
            && p.open.get(offset).is_some()
        {
            let when = "before the next read";
            return Some(unfinished(&p.place.name, offset, when, ADD_ACK_OR_MANUAL_MODE));
        }
        let Deadlines { poll_interval, current, earliest, .. } = *self.deadlines.as_ref()?;
        if now < earliest {
            return None;
        }
        let oldest = self.touched().filter_map(|(_, p)| p.open.first()).map(|run| run.due).min();
        self.deadlines.as_mut()?.earliest = oldest.unwrap_or(current);
        let when = format!("within {poll_interval:?} (poll_interval)");
        self.first_unacked(&when, |_, p| p.open.first().is_some_and(|run| run.due <= now))
    }
}

/// Finishes one message if its partition and its leader epoch pass a check.
#[inline]
pub fn ack(
    state: &mut Guard<'_, State>,
    id: PartitionId,
    offset: i64,
    check: impl FnOnce(&Partition, i32) -> bool,
) {
    let Some(p) = state.partitions.get_mut(&id) else { return };
    let epoch = p.open.epoch_of(offset).or_else(|| p.collected.epoch_of(offset));
    if !epoch.is_some_and(|epoch| check(p, epoch)) {
        return;
    }
    p.finish(offset..offset + 1);
    if !p.collected.is_empty() {
        p.collected.remove(offset..offset + 1);
    }
    if p.held {
        state.notify(); // a rebalance may be waiting
    }
    state.commits = true;
    state.redeliveries.note_progress();
    if let Some(read) = &mut state.at_hand
        && (read.id, read.offset) == (id, offset)
    {
        read.blocks_next = false;
    }
}

impl Reader {
    /// Finishes a consumer group's message. The group commits each partition up to its first
    /// message without an ack, so acks may come in any order and from any task. An ack does no I/O.
    ///
    /// It does nothing if the message was already acked, or if the consumer has no group. After a
    /// revocation or rewind, it does nothing until the message is delivered again. After a log
    /// truncation, it never finishes the new message at the same offset.
    pub fn ack(&self, record: &Record) {
        let (state, Record { topic, partition, offset, .. }) = (&mut self.0.state.lock(), record);
        let origin = state.origins.of(record);
        // The partition of the last read needs no lookup by name.
        let is_own = |id: &PartitionId| {
            state.partitions.get(id).zip(origin).is_some_and(|(p, origin)| {
                p.place.name.partition == *partition && origin.has_topic_of(&p.place)
            })
        };
        let by_name =
            || state.find(&TopicPartition { topic: topic.clone(), partition: *partition });
        if let Some(id) = state.at_hand.map(|read| read.id).filter(is_own).or_else(by_name) {
            ack(state, id, *offset, |p, epoch| {
                origin.is_none_or(|origin| origin.includes(&p.place, epoch))
            });
        }
    }

    /// Calls [`ack`](Self::ack) for each message. They may come from several partitions.
    pub fn ack_batch<'a>(&self, records: impl IntoIterator<Item = &'a Record>) {
        records.into_iter().for_each(|record| self.ack(record));
    }

    /// Rewinds a partition to its first open message at or after an offset, if it has one.
    pub(super) fn give_back(&self, state: &mut State, id: PartitionId, offset: i64) {
        if let Some(p) = state.partitions.get_mut(&id)
            && let Some(first) = p.open.first_from(offset)
        {
            p.read_from(first.start);
            state.stop(id);
            self.start(state, id);
        }
    }

    /// Gives back all messages that await an ack, and returns the error that is the reason.
    pub(super) fn fail_unfinished(&self, state: &mut Guard<'_, State>, e: Error) -> Error {
        for id in state.select(|p| state.awaits_ack(p)) {
            self.give_back(state, id, 0);
        }
        // This also ends the deliveries that an earlier drop has given back.
        for id in state.select(|p| !state.calls.has(&p.place.name) && p.open.is_empty()) {
            state.partitions.entry(id).and_modify(Partition::end_deliveries);
        }
        state.redeliveries.note_unfinished();
        state.notify();
        e
    }
}
