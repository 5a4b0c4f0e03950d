//! Committing a group's offsets in a transaction.
//!
//! Once a transaction has acknowledged a record, the consumer stops committing that partition
//! itself. It resumes after the transaction has committed, or after it has rewound the partition.

use std::sync::Arc;

use tokio::time::Instant;

use super::ack::unfinished;
use super::group::Group;
use super::open_set::OpenSet;
use super::state::{Partition, PartitionId, Position, State, at};
use super::{GroupConsumer, Reader};
use crate::error::{check, exactly};
use crate::net::{Cluster, Place, Role};
use crate::protocol::{CommitOffsetItem, CommitOffsetRequest, TransactionRef};
use crate::waiting::retry;
use crate::{Code, ErrorKind, Record, Result, TopicPartition};

/// The state of the transactions that acknowledge one partition's records.
#[derive(Default)]
pub struct Acks {
    /// The start position, or the offset that the last transaction committed.
    pub floor: i64,
    /// The ID of the open transaction.
    pub open: Option<u64>,
    /// The records that it has acknowledged.
    pub staged: OpenSet,
    /// A transaction did not commit, so the next read returns to the first open record. Until then,
    /// only another transaction can finish it.
    pub rewind: bool,
    /// The offset of a transaction that may have committed, which only the broker knows.
    pub in_doubt: Option<i64>,
}

impl Acks {
    pub fn starting_at(floor: i64) -> Self {
        Self { floor, ..Self::default() }
    }

    /// Returns whether a transaction's records can't be committed outside a transaction.
    pub fn block_commits(&self) -> bool {
        self.open.is_some() || self.rewind
    }
}

/// An offset that an open transaction commits.
#[derive(Clone)]
pub struct StagedOffset {
    group: Arc<Group>,
    id: PartitionId,
    place: Place,
    owner_epoch: i64,
    transaction: u64,
    next: Position,
}

/// A consumer that was passed to a transaction, even if its record was rejected.
pub struct AckedConsumer(Arc<Group>);

impl AckedConsumer {
    /// Makes the next poll rewind every partition that has open records. An aborted
    /// transaction's closure may have failed before it acknowledged them. A partition with an open
    /// transaction is left to that transaction.
    pub fn rewind_unprocessed(self) {
        self.0.state().update(|state| {
            for p in state.partitions.values_mut() {
                if p.acks.open.is_none() && !p.open.is_empty() {
                    (p.acks.rewind, state.rewinding) = (true, true);
                }
            }
        });
    }
}

impl GroupConsumer {
    pub(crate) fn cluster(&self) -> &Arc<Cluster> {
        &self.group.reader.0.cluster
    }

    /// Adds the consumer to those that a transaction rewinds if it aborts.
    pub(crate) fn add_to(&self, consumers: &mut Vec<AckedConsumer>) {
        if !consumers.iter().any(|each| Arc::ptr_eq(&each.0, &self.group)) {
            consumers.push(AckedConsumer(self.group.clone()));
        }
    }

    /// Adds the offset after a record to a transaction's offsets.
    pub(crate) fn stage(
        &self,
        transaction: u64,
        record: &Record,
        offsets: &mut Vec<StagedOffset>,
    ) -> Result<()> {
        let Record { topic, partition, offset, .. } = record;
        let fail = |code, why: &str| {
            let what = format!("offset {offset} of topic {topic:?} partition {partition}");
            Err(ErrorKind::Refused(code).because(format!("cannot acknowledge {what}: {why}")))
        };
        let reject = |why| fail(Code::INVALID_TRANSACTION_STATE, why);
        let state = &mut *self.group.state().lock();
        state.away_since = state.away_since.and(Some(Instant::now()));
        state.commits = true;
        let origin = state.origins.of(record);
        let id = state.find(&TopicPartition { topic: topic.clone(), partition: *partition });
        let Some((id, p)) = id.zip(id.and_then(|id| state.touch(id))) else {
            return fail(Code::STALE_EPOCH, "the consumer does not own the partition");
        };
        if p.acks.open.is_some_and(|open| open != transaction) {
            p.acks.rewind = true;
            return reject(
                "another transaction is open on the partition; keep its records in order",
            );
        } else if p.acks.staged.get(*offset).is_some() {
            return Ok(());
        } else if *offset < p.acks.floor {
            return reject("the consumer has already committed or skipped it");
        } else if *offset >= p.position.offset {
            return reject("the consumer has moved back, and will deliver the record again");
        }
        let Some(run) = p.open.get(*offset) else {
            return reject("an ack or its handler has finished it, so an abort can't redeliver it");
        };
        if origin.is_some_and(|origin| !origin.includes(&p.place, run.end.epoch)) {
            return reject("the log was truncated, and another record now has that offset");
        } else if p.acks.in_doubt.is_some() {
            return reject("the outcome of an earlier transaction is unknown; call recv again");
        } else if p.acks.rewind && p.open.first_below(*offset).is_some() {
            return reject("the transaction for an earlier record was aborted; call recv again");
        }
        let is_first = p.acks.open.replace(transaction).is_none(); // also after a seek
        p.open.remove(*offset..offset + 1);
        p.acks.staged.add(run);
        match offsets.iter_mut().find(|o| o.id == id && Arc::ptr_eq(&o.group, &self.group)) {
            Some(own) if is_first || run.end.offset > own.next.offset => own.next = run.end,
            Some(_) => {}
            None => {
                let (group, place, owner_epoch) =
                    (self.group.clone(), p.place.clone(), p.owner_epoch);
                offsets.push(StagedOffset {
                    group,
                    id,
                    place,
                    owner_epoch,
                    transaction,
                    next: run.end,
                });
            }
        }
        Ok(())
    }
}

impl StagedOffset {
    /// Fails if the offset would pass an unfinished record. It first waits for the sends of the
    /// partition's earlier handler calls, whose records are open until then.
    pub async fn prepare(&mut self) -> Result<()> {
        let Self { group, id, transaction, next, .. } = self;
        let checked = group.state().wait(|state| {
            let Some(p) = state.partitions.get_mut(id) else {
                let stale = ErrorKind::Refused(Code::STALE_EPOCH);
                return Some(Err(stale.because("the consumer no longer owns the partition")));
            };
            let open = p.open.first_below(next.offset);
            if (open.is_some() || p.seeked_past.is_some()) && p.waiting_calls > 0 {
                return None;
            }
            let skipped = p.skipped.filter(|(by, _)| by == transaction).map(|(_, offset)| offset);
            if let Some(offset) = skipped.or(open) {
                let when = "before a transaction that acks a later message";
                let advice = "Add tx.ack_record(&group, &record) for each message";
                return Some(Err(unfinished(&p.place.name, offset, when, advice)));
            }
            p.skip_gap();
            if p.acks.open == Some(*transaction) && p.first_open().offset > next.offset {
                *next = p.first_open();
            }
            Some(Ok(()))
        });
        checked.await
    }

    /// Writes the offset. It takes effect when the transaction commits.
    pub async fn write(self, cluster: Arc<Cluster>, reference: TransactionRef) -> Result<()> {
        let (topic_id, partition) = self.place.key();
        let request = &CommitOffsetRequest {
            group: self.group.name.clone(),
            items: vec![CommitOffsetItem {
                topic_id,
                partition,
                owner_epoch: self.owner_epoch,
                offset: self.next.offset,
                last_epoch: self.next.epoch,
                ..Default::default()
            }],
            transaction: Some(reference),
            ..Default::default()
        };
        let attempt = || {
            cluster.with_leader(Role::Produce, &self.place, move |live| async move {
                let [result] = exactly(live.ask(request).await?.items)?;
                check(&result.error)
            })
        };
        let written = retry(cluster.options().request_timeout, attempt).await;
        written.inspect_err(|e| self.group.lose_if_stale(self.id, e))
    }

    /// Records the transaction's outcome in the consumer.
    pub fn end(self, committed: bool, in_doubt: bool) {
        self.group.state().update(|state| {
            state.away_since = state.away_since.and(Some(Instant::now()));
            // The partition may have been lost, or moved by a seek.
            let p = state.partitions.get_mut(&self.id);
            let Some(p) = p.filter(|p| p.acks.open == Some(self.transaction)) else { return };
            let offset = self.next.offset;
            p.acks.open = None;
            if committed {
                (p.acks.floor, p.committed) = (offset, p.committed.max(Some(offset)));
                p.acks.staged = OpenSet::default();
                p.collected.remove(0..offset);
                state.redeliveries.note_progress();
                if p.position.offset < offset {
                    p.position = self.next;
                }
            } else {
                (p.acks.in_doubt, p.acks.rewind) = (in_doubt.then_some(offset), true);
                p.open.append(&mut p.acks.staged);
            }
            state.rewinding |= p.acks.rewind;
        });
    }
}

impl Reader {
    /// Moves back the partitions whose transactions did not commit. A partition with a running
    /// handler call is moved when that call ends.
    pub(super) fn rewind(&self, state: &mut State) {
        state.rewinding = false;
        let has_failed = |p: &Partition| p.acks.rewind && p.acks.open.is_none();
        for id in state.select(|p| has_failed(p) && !state.calls.has(&p.place.name)) {
            state.partitions.entry(id).and_modify(|p| {
                let first = Some(p.first_open()).filter(|first| first.offset >= p.acks.floor);
                p.move_to(first.unwrap_or(at(p.acks.floor)), false);
                p.acks.rewind = false;
                if p.acks.in_doubt.is_some() {
                    p.committed = None; // the fetcher asks the broker
                }
            });
            state.stop(id);
            self.start(state, id);
        }
    }
}
