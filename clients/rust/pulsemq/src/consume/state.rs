//! How far partitions are read, and what is read ahead.

use std::collections::{BTreeMap, HashMap, VecDeque};

use tokio::time::Instant;

use super::delivering::Delivering;
use super::loans::{Lender, Loan};
use super::room::Backlogged;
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

pub fn at(offset: i64) -> Position {
    Position { offset, epoch: -1 }
}

/// A partition that comes back to a member has another one.
pub type PartitionId = u64;

pub struct Partition {
    pub place: Place,
    pub owner_epoch: i64,   // the right of a group's member to commit
    pub position: Position, // to be returned
    pub processed: Position,
    pub committed: Option<i64>, // once it is taken over
    pub from_earliest: bool,    // it wants the earliest record, and has read none yet
    pub paused: bool,
    pub held: bool, // by the group, which is about to read it or to give it up
    pub fetcher: Option<Task>,
    pub acks: Acks,
    pub loans: BTreeMap<u64, Loan>, // the oldest first
    touched: bool,
}

impl Partition {
    /// Returns the position before which the application has finished every message.
    pub fn committable(&self) -> Position {
        let lent = self.loans.values().map(|loan| loan.offset).min();
        lent.filter(|offset| *offset < self.processed.offset).map_or(self.processed, at)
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

    pub fn move_to(&mut self, position: Position, from_earliest: bool) {
        (self.position, self.processed, self.from_earliest) = (position, position, from_earliest);
    }
}

/// Batches on their way to the application, or something to be told.
#[derive(Default)]
pub struct Chunk {
    pub partition: PartitionId,
    pub batches: VecDeque<Batch>,
    pub error: Option<Error>,
    pub records: VecDeque<Record>,      // of the open batch
    pub epoch: i32,                     // of the open batch
    pub backlogged: Option<Backlogged>, // until the application starts on this chunk
    pub _room: Option<Box<dyn Send>>,   // is given back when this is dropped
}

#[derive(Default)]
pub struct State {
    pub partitions: BTreeMap<PartitionId, Partition>,
    pub ready: VecDeque<Chunk>,
    pub errors: VecDeque<Error>,
    /// Of what was returned last, until more is asked for.
    pub at_hand: Option<PartitionId>,
    /// Since when it is the application's turn; none while it waits for records.
    pub away_since: Option<Instant>,
    pub closed: bool,
    pub auto_commit: bool,
    /// A transaction did not commit, so the next poll must rewind its partitions.
    pub rewinding: bool,
    pub subscriptions: HashMap<u32, Delivering>, // by node
    pub lender: Lender,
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
            processed: at(-1),
            committed: None,
            from_earliest: false,
            paused: false,
            held: false,
            fetcher: None,
            acks: Acks::default(),
            loans: BTreeMap::new(),
            touched: false,
        };
        (self.last_id, self.partitions.entry(self.last_id).or_insert(p))
    }

    pub fn remove(&mut self, id: PartitionId) -> Option<TopicPartition> {
        let name = self.partitions.remove(&id)?.place.name;
        self.by_name.remove(&name);
        Some(name)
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
                let behind = p.committed.is_some_and(|done| done < p.position.offset);
                p.touched = behind || p.acks.block_commits();
                p.touched
            })
        });
        self.touched.clone()
    }

    pub fn select(&self, chosen: impl Fn(&Partition) -> bool) -> Vec<PartitionId> {
        self.partitions.iter().filter(|(_, p)| chosen(p)).map(|(id, _)| *id).collect()
    }

    /// Reads a partition no more, and returns nothing more that was read.
    pub fn stop(&mut self, id: PartitionId) {
        self.partitions.entry(id).and_modify(|p| p.fetcher = None);
        self.ready.retain(|chunk| chunk.partition != id);
    }

    pub fn hold(&mut self, ids: &[PartitionId]) {
        for id in ids {
            self.partitions.entry(*id).and_modify(|p| (p.held, p.fetcher) = (true, None));
        }
        self.ready.retain(|chunk| self.partitions.get(&chunk.partition).is_some_and(|p| !p.held));
        self.touched.retain(|id| self.partitions.contains_key(id));
    }

    pub fn close(&mut self) {
        self.closed = true;
        self.hold(&self.select(|_| true));
        self.subscriptions.clear();
    }

    /// Closes the consumer, and makes its next poll return the reason.
    pub fn fail(&mut self, e: Error) {
        self.errors.push_back(e);
        self.close();
    }

    /// Counts what is at hand as processed; false when its partition is lost.
    pub fn process_at_hand(&mut self) -> bool {
        self.at_hand.is_none_or(|id| {
            self.partitions.get_mut(&id).map(|p| p.processed = p.position).is_some()
        })
    }

    /// Hands out the next record or error, if there is one.
    pub fn take(&mut self) -> Option<Result<Record>> {
        loop {
            let chunk = self.ready.front_mut()?;
            let (id, p) = (chunk.partition, self.partitions.get_mut(&chunk.partition)?);
            if !std::mem::replace(&mut p.touched, true) {
                self.touched.push(id);
            }
            if let Some(record) = chunk.records.pop_front() {
                if record.offset >= p.position.offset {
                    p.position = Position { offset: record.offset + 1, epoch: chunk.epoch };
                    self.at_hand = Some(id);
                    return Some(Ok(record));
                }
            } else if let Some(batch) = chunk.batches.pop_front() {
                chunk.backlogged = None;
                match batch.records(&p.place.name) {
                    Ok(records) => (chunk.records, chunk.epoch) = (records.into(), batch.epoch),
                    Err(e) => {
                        let e = e.about(p.place.name.clone(), None);
                        self.stop(id);
                        return Some(Err(e));
                    }
                }
            } else if let Some(e) = self.ready.pop_front()?.error {
                if let Some(offset) = e.notice().and_then(|notice| notice.goes_on_at) {
                    p.move_to(at(offset), false);
                    p.committed = p.committed.min(Some(offset));
                    p.acks.floor = p.acks.floor.min(offset);
                }
                return Some(Err(e));
            }
        }
    }
}
