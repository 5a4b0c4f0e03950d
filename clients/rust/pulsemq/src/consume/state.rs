//! How far partitions are read, and what is read ahead.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;

use tokio::time::Instant;

use super::ack::{Deadlines, Read};
use super::calls::Calls;
use super::delivering::Delivering;
use super::delivery::Exits;
use super::open_set::{OpenSet, Run};
use super::origins::Origins;
use super::prefetched::Prefetched;
use super::redeliveries::Redeliveries;
use super::sending::SeekedPast;
use super::transaction::Acks;
use crate::net::Place;
use crate::protocol::CommitOffsetItem;
use crate::records::Batch;
use crate::waiting::Task;
use crate::{Error, Record, Result, TopicPartition};

/// An offset with the leader epoch of the record before it; -1 is unknown.
#[derive(Clone, Copy)]
pub struct Position {
    pub offset: i64,
    pub epoch: i32,
}

impl Position {
    pub fn after(batch: &Batch) -> Self {
        Self { offset: batch.next, epoch: batch.epoch }
    }

    pub fn at_most(self, limit: Option<Self>) -> Self {
        limit.filter(|limit| limit.offset < self.offset).unwrap_or(self)
    }
}

pub fn at(offset: i64) -> Position {
    Position { offset, epoch: -1 }
}

/// A partition that comes back to a member has another one.
pub type PartitionId = u64;

pub struct Partition {
    pub place: Place,
    pub owner_epoch: i64,   // the right of a group's member to commit
    pub position: Position, // to be returned
    /// In a group, the messages that were returned and are neither finished nor in a transaction.
    pub open: OpenSet,
    /// In manual mode, the messages whose handler has returned, and that no ack or commit covers.
    pub collected: OpenSet,
    /// Counts the seeks and rewinds, each of which ends the earlier deliveries and handler calls.
    pub moves: u64,
    /// The offsets of the latest moves that were log truncations, which keep the messages below them.
    truncations: Vec<i64>,
    /// The handler calls that have returned, and wait for their sends.
    pub waiting_calls: usize,
    /// Numbers the waiting calls.
    pub last_wait: u64,
    pub seeked_past: Option<SeekedPast>,
    pub committed: Option<i64>, // once it is taken over
    pub from_earliest: bool,    // it wants the earliest record, and has read none yet
    pub paused: bool,
    pub fetching: bool, // it needs buffer space, unlike a partition that waits for pushes
    pub prefetched: Prefetched,
    pub held: bool, // by the group, which is about to read it or to give it up
    pub fetcher: Option<Task>,
    pub acks: Acks,
    /// A transaction, and an unfinished message that it would skip although it is no longer open.
    pub skipped: Option<(u64, i64)>,
    returned: Range<i64>, // the offsets that were returned, and are not going to be read again
    touched: bool,
    queued: bool, // in `State::ready`
}

impl Partition {
    /// Returns the position of the first open message, or the read position if there is none.
    pub fn first_open(&self) -> Position {
        self.open.first().map_or(self.position, |run| run.start)
    }

    /// Returns the position of the first message that is open, staged or waiting for its sends.
    pub fn first_unfinished(&self) -> Position {
        let staged = self.acks.staged.first().map(|run| run.start);
        self.first_open().at_most(staged).at_most(self.seeked_past.map(|calls| calls.from))
    }

    /// Returns the position that the consumer may commit.
    pub fn committable(&self) -> Position {
        self.first_unfinished().at_most(self.collected.first().map(|run| run.start))
    }

    /// Returns whether no successful commit covers a record that was returned.
    pub fn has_uncommitted(&self) -> bool {
        self.returned.end > self.returned.start.max(self.committed.unwrap_or(-1))
    }

    pub fn commit_item(&self, next: Position) -> CommitOffsetItem {
        CommitOffsetItem {
            topic_id: self.place.topic_id,
            partition: self.place.name.partition,
            owner_epoch: self.owner_epoch,
            offset: next.offset,
            last_epoch: next.epoch,
            ..Default::default()
        }
    }

    /// Continues reading at a position, and forgets all open messages without finishing them.
    pub fn move_to(&mut self, position: Position, from_earliest: bool) {
        self.forget_from(0);
        self.read_from(position);
        self.from_earliest = from_earliest;
        self.end_deliveries();
    }

    /// Makes the acks of all earlier deliveries and handler calls do nothing.
    pub fn end_deliveries(&mut self) {
        self.moves += 1;
        self.truncations.clear();
    }

    /// Continues reading after a gap or a log truncation. New messages reuse truncated offsets.
    fn resume_at(&mut self, offset: i64) {
        if offset < self.position.offset {
            if self.open.is_empty() {
                self.truncations.clear();
            }
            self.truncations.push(offset);
            self.moves += 1;
        }
        self.read_from(at(offset));
    }

    /// Returns the offset below which a delivery or call from that number of moves still counts.
    #[inline]
    pub fn valid_below(&self, moves: u64) -> i64 {
        let Some(first) = self.truncations.len().checked_sub((self.moves - moves) as usize) else {
            return 0;
        };
        self.truncations[first..].iter().copied().min().unwrap_or(i64::MAX)
    }

    /// Continues reading at a position. The open messages before it stay open.
    pub fn read_from(&mut self, position: Position) {
        self.forget_from(position.offset);
        self.acks.staged.remove(position.offset..i64::MAX);
        self.collected.remove(position.offset..i64::MAX);
        self.position = position;
        self.returned.end = self.returned.end.min(position.offset);
    }

    fn forget_from(&mut self, offset: i64) {
        if let Some((transaction, first)) = self.acks.open.zip(self.open.first_from(offset))
            && self.acks.staged.first_from(first.start.offset).is_some()
        {
            self.skipped = Some((transaction, first.start.offset));
        }
        self.open.remove(offset..i64::MAX);
    }

    /// Returns the next record of the current batch. With a deadline, the record becomes open.
    #[inline(always)]
    fn next_decoded(&mut self, due: Option<Instant>) -> Option<Record> {
        while let Some(record) = self.prefetched.records.pop_front() {
            if record.offset >= self.position.offset {
                let epoch = self.prefetched.batch_end.map_or(-1, |end| end.epoch);
                let end = Position { offset: record.offset + 1, epoch };
                if let Some(due) = due {
                    let after_gap = record.offset > self.position.offset;
                    let start = if after_gap { at(record.offset) } else { self.position };
                    self.open.add(Run { start, end, due });
                }
                self.position = end;
                if self.returned.is_empty() {
                    self.returned.start = record.offset;
                }
                self.returned.end = end.offset;
                return Some(record);
            }
        }
        None
    }

    /// Moves past any gap after the returned records. A commit passes it once they are finished.
    pub fn skip_gap(&mut self) {
        if !self.prefetched.records.is_empty() {
            return;
        }
        self.prefetched.find_next_batch();
        if let Some(end) = self.prefetched.batch_end
            && end.offset > self.position.offset
        {
            self.position = end;
        }
    }
}

#[derive(Default)]
pub struct State {
    pub partitions: BTreeMap<PartitionId, Partition>,
    /// The partitions that may have something to return. It is the first one's turn.
    ready: VecDeque<PartitionId>,
    turn_bytes: usize, // decoded in this turn
    pub errors: VecDeque<Error>,
    /// The message of the last read, unless that returned none.
    pub at_hand: Option<Read>,
    /// In manual mode, the partition of the last record. An empty read doesn't reset it.
    pub last_read: Option<PartitionId>,
    /// The error for a delivery that was dropped without an ack, until a read or commit returns it.
    pub dropped: Option<Error>,
    pub exits: Exits,
    pub redeliveries: Redeliveries,
    pub origins: Origins,
    /// Only a group has deadlines and open messages.
    pub deadlines: Option<Deadlines>,
    /// Since when it is the application's turn; none while it waits for records.
    pub away_since: Option<Instant>,
    pub closed: bool,
    /// The error that has closed the consumer.
    pub failure: Option<Error>,
    /// The owner restarts stopped partitions, so rejected credentials don't close the consumer.
    pub restartable: bool,
    /// A close has given up the partitions. They remain here only for a later commit.
    pub left: bool,
    pub calls: Calls,
    pub manual: bool,
    /// Whether the group is known to ack or commit. Until then, the client commits at most its start.
    pub commits: bool,
    /// Whether the group stores its start before it is known to commit.
    pub commit_start: bool,
    pub session_ends: Option<Instant>,
    /// A transaction did not commit, so the next poll must rewind its partitions.
    pub rewinding: bool,
    pub subscriptions: HashMap<u32, Delivering>, // by node
    by_name: HashMap<TopicPartition, PartitionId>,
    /// The partitions that may need a commit, so that a commit does not visit the idle ones.
    touched: Vec<PartitionId>,
    last_id: PartitionId,
}

impl State {
    pub fn add(&mut self, place: Place, owner_epoch: i64) -> (PartitionId, &mut Partition) {
        self.last_id += 1;
        self.by_name.insert(place.name.clone(), self.last_id);
        let p = Partition {
            place,
            owner_epoch,
            position: at(-1),
            open: OpenSet::default(),
            collected: OpenSet::default(),
            moves: 0,
            truncations: Vec::new(),
            waiting_calls: 0,
            last_wait: 0,
            seeked_past: None,
            committed: None,
            from_earliest: false,
            paused: false,
            fetching: false,
            prefetched: Prefetched::default(),
            queued: false,
            held: false,
            fetcher: None,
            acks: Acks::default(),
            skipped: None,
            returned: 0..0,
            touched: false,
        };
        (self.last_id, self.partitions.entry(self.last_id).or_insert(p))
    }

    pub fn remove(&mut self, id: PartitionId) -> Option<TopicPartition> {
        let p = self.partitions.remove(&id)?;
        if !p.has_uncommitted() {
            self.last_read.take_if(|last| *last == id);
            self.at_hand.take_if(|read| read.id == id);
        }
        self.calls.waiting -= p.waiting_calls;
        let name = p.place.name;
        self.by_name.remove(&name);
        self.calls.cancel(&name);
        Some(name)
    }

    /// Gives up all partitions, but keeps their positions and owner epochs.
    pub fn leave(&mut self) {
        self.left = true;
        self.by_name.clear();
    }

    pub fn find(&self, name: &TopicPartition) -> Option<PartitionId> {
        self.by_name.get(name).copied()
    }

    /// Returns a partition for a change that may affect its next commit.
    pub fn touch(&mut self, id: PartitionId) -> Option<&mut Partition> {
        let p = self.partitions.get_mut(&id)?;
        if !std::mem::replace(&mut p.touched, true) {
            self.touched.push(id);
        }
        Some(p)
    }

    /// Returns the partitions that have uncommitted messages or an unfinished transaction.
    pub fn unsettled(&mut self) -> Vec<PartitionId> {
        self.touched.retain(|id| {
            self.partitions.get_mut(id).is_some_and(|p| {
                p.skip_gap();
                let behind = p.committed.is_some_and(|done| done < p.position.offset);
                p.touched = behind || !p.open.is_empty() || p.acks.block_commits();
                p.touched
            })
        });
        self.touched.clone()
    }

    /// Returns the partitions that may have uncommitted messages.
    pub fn touched(&self) -> impl Iterator<Item = (PartitionId, &Partition)> {
        self.touched.iter().filter_map(|id| Some((*id, self.partitions.get(id)?)))
    }

    pub fn select(&self, chosen: impl Fn(&Partition) -> bool) -> Vec<PartitionId> {
        self.partitions.iter().filter(|(_, p)| chosen(p)).map(|(id, _)| *id).collect()
    }

    /// Reads a partition no more, and returns nothing more that was read.
    pub fn stop(&mut self, id: PartitionId) {
        if let Some(p) = self.partitions.get_mut(&id) {
            p.fetcher = None;
            p.prefetched.clear();
        }
    }

    /// Lines a partition up for a turn.
    pub fn enqueue(&mut self, id: PartitionId) {
        if self.partitions.get_mut(&id).is_some_and(|p| !std::mem::replace(&mut p.queued, true)) {
            self.ready.push_back(id);
        }
    }

    pub fn hold(&mut self, ids: &[PartitionId]) {
        for id in ids {
            self.partitions.entry(*id).and_modify(|p| p.held = true);
            self.stop(*id);
        }
        self.ready.retain(|id| self.partitions.contains_key(id));
        self.touched.retain(|id| self.partitions.contains_key(id));
    }

    pub fn close(&mut self) {
        self.closed = true;
        self.hold(&self.select(|_| true));
        self.subscriptions.clear();
    }

    /// Closes the consumer, and makes its next poll return the reason.
    pub fn fail(&mut self, e: Error) {
        self.errors.push_back(e.clone());
        self.failure = Some(e);
        self.close();
    }

    fn due(&self) -> Option<Instant> {
        self.deadlines.as_ref().map(|deadlines| deadlines.current)
    }

    /// Returns the next record or error, if there is one. A turn lasts about `turn_bytes_max`.
    #[inline(always)] // each call in between would copy the record
    pub fn take(&mut self, turn_bytes_max: usize) -> Option<Result<Record>> {
        let due = self.due();
        loop {
            let id = *self.ready.front()?;
            let readable = |p: &&mut Partition| !p.paused && !self.calls.has(&p.place.name);
            let Some(p) = self.partitions.get_mut(&id).filter(readable) else {
                self.end_turn();
                continue;
            };
            if !std::mem::replace(&mut p.touched, true) {
                self.touched.push(id);
            }
            if let Some(record) = p.next_decoded(due) {
                self.at_hand = Some(Read {
                    id,
                    offset: record.offset,
                    moves: p.moves,
                    blocks_next: false,
                    streamed: false,
                });
                return Some(Ok(record));
            }
            p.skip_gap();
            if self.turn_bytes >= turn_bytes_max {
                self.end_turn();
                self.enqueue(id);
            } else if let Some(decoded) = p.prefetched.decode_next(&p.place, &mut self.origins) {
                match decoded.map_err(|e| e.about(p.place.name.clone(), None)) {
                    Ok(bytes) => self.turn_bytes += bytes,
                    Err(e) => {
                        log::warn!("{e}");
                        self.stop(id);
                        return Some(Err(e));
                    }
                }
            } else if let Some(e) = p.prefetched.take_error() {
                if let Some(offset) = e.notice().and_then(|notice| notice.goes_on_at) {
                    p.resume_at(offset);
                    p.committed = p.committed.min(Some(offset));
                    p.acks.floor = p.acks.floor.min(offset);
                }
                return Some(Err(e));
            } else {
                self.end_turn();
            }
        }
    }

    /// Adds a partition's buffered records to a batch, up to `size`, and ends the partition's turn.
    pub fn fill_batch(&mut self, id: PartitionId, batch: &mut Vec<Record>, size: usize) {
        self.end_turn();
        let due = self.due();
        let Some(p) = self.partitions.get_mut(&id) else { return };
        loop {
            let room = size - batch.len();
            batch.reserve(room.min(p.prefetched.records.len()));
            batch.extend(std::iter::from_fn(|| p.next_decoded(due)).take(room));
            if batch.len() == size {
                return;
            }
            p.skip_gap();
            match p.prefetched.decode_next(&p.place, &mut self.origins) {
                None => return,
                Some(Ok(_)) => {}
                Some(Err(e)) => {
                    let e = e.about(p.place.name.clone(), None);
                    log::warn!("{e}");
                    self.errors.push_back(e);
                    return self.stop(id);
                }
            }
        }
    }

    fn end_turn(&mut self) {
        self.turn_bytes = 0;
        if let Some(id) = self.ready.pop_front() {
            self.partitions.entry(id).and_modify(|p| p.queued = false);
        }
    }
}
