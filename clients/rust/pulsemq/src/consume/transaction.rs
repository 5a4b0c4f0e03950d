//! Committing a group's offsets in a transaction.
//!
//! Once a transaction has acknowledged a record, the consumer stops committing that partition
//! itself. It resumes after the transaction has committed, or after it has rewound the partition.

use std::sync::Arc;

use tokio::time::Instant;

use super::group::Group;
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
    /// The last record of a transaction that did not commit, or -1 if it had none here. The next
    /// poll rewinds.
    failed: Option<i64>,
    /// The offset of a transaction that may have committed, which only the broker knows.
    pub in_doubt: Option<i64>,
    /// Whether the ack of a record that already counted as processed has been logged.
    warned: bool,
}

impl Acks {
    pub fn starting_at(floor: i64) -> Self {
        Self { floor, ..Self::default() }
    }

    /// Returns whether committing the processed offset could skip a transaction's record.
    pub fn block_commits(&self) -> bool {
        self.open.is_some() || self.failed.is_some()
    }
}

impl Partition {
    /// Returns the offset at which reading continues after an abort.
    pub fn resume_offset(&self) -> i64 {
        self.acks.floor.max(self.committed.unwrap_or(-1).min(self.processed.offset))
    }

    /// Returns the last record of an aborted transaction, unless it has since been committed.
    fn awaited_retry(&self) -> Option<i64> {
        self.acks.failed.filter(|failed| *failed >= self.resume_offset())
    }

    fn fail_at(&mut self, offset: i64) {
        self.acks.failed = Some(self.awaited_retry().map_or(offset, |first| first.min(offset)));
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
    /// Makes the next poll rewind every partition that has unprocessed records. An aborted
    /// transaction's closure may have failed before it acknowledged them. A partition with an open
    /// transaction is left to that transaction.
    pub fn rewind_unprocessed(self) {
        let auto_commit = self.0.options.commit_interval.is_some();
        self.0.state().update(|state| {
            for id in state.select(|_| true) {
                let Some(p) = state.touch(id) else { continue };
                let done = if auto_commit { p.processed.offset } else { p.resume_offset() };
                if !p.acks.block_commits() && p.position.offset > done {
                    p.fail_at(-1); // no record has failed, so any of them can be acknowledged
                    state.rewinding = true;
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
        self.group.reader.0.note_commit(state);
        let id = state.find(&TopicPartition { topic: topic.clone(), partition: *partition });
        let Some((id, p)) = id.zip(id.and_then(|id| state.touch(id))) else {
            return fail(Code::STALE_EPOCH, "the consumer does not own the partition");
        };
        let own = offsets.iter().position(|o| o.id == id && Arc::ptr_eq(&o.group, &self.group));
        let staged = own.filter(|_| p.acks.open.is_some()).map_or(-1, |i| offsets[i].next.offset);
        if *offset < p.acks.floor {
            return reject("the consumer has already committed or skipped it");
        } else if *offset >= p.position.offset {
            return reject("the consumer has moved back, and will deliver the record again");
        } else if p.acks.open.is_some_and(|open| open != transaction) {
            p.fail_at(*offset);
            state.rewinding = true;
            return reject(
                "another transaction is open on the partition; keep its records in order",
            );
        } else if p.acks.in_doubt.is_some() {
            return reject("the outcome of an earlier transaction is unknown; call recv again");
        } else if p.awaited_retry().is_some_and(|failed| *offset > failed && staged <= failed) {
            return reject("the transaction for an earlier record was aborted; call recv again");
        }
        let auto_commit = self.group.options.commit_interval.is_some();
        if auto_commit
            && *offset < p.processed.offset
            && !std::mem::replace(&mut p.acks.warned, true)
        {
            log::warn!(
                "a transaction acked a record after a later recv, so its offset is also committed \
                 automatically; set commit_interval to None to collect several records"
            );
        }
        p.acks.open = Some(transaction);
        if *offset >= staged {
            p.skip_gap();
            let next = if *offset == p.last_returned { p.position } else { at(offset + 1) };
            let (group, place, owner_epoch) = (self.group.clone(), p.place.clone(), p.owner_epoch);
            match own {
                Some(i) => offsets[i].next = next,
                None => {
                    offsets.push(StagedOffset { group, id, place, owner_epoch, transaction, next })
                }
            }
        }
        Ok(())
    }
}

impl StagedOffset {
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
                for position in [&mut p.processed, &mut p.position] {
                    if position.offset < offset {
                        *position = self.next;
                    }
                }
            } else {
                p.acks.in_doubt = in_doubt.then_some(offset);
                p.fail_at(offset - 1);
                self.group.reader.0.starts_due.notify_one();
            }
            state.rewinding |= p.acks.failed.is_some();
        });
    }
}

impl Reader {
    /// Moves back the partitions whose transactions did not commit. A partition with a running
    /// handler call is moved when that call ends.
    pub(super) fn rewind(&self, state: &mut State) {
        state.rewinding = false;
        let has_failed = |p: &Partition| p.acks.failed.is_some() && p.acks.open.is_none();
        for id in state.select(|p| has_failed(p) && !state.calls.has(&p.place.name)) {
            state.partitions.entry(id).and_modify(|p| {
                p.move_to(at(p.resume_offset()), false);
                p.acks.failed = None;
                if p.acks.in_doubt.is_some() {
                    p.committed = None; // the fetcher asks the broker
                }
            });
            state.stop(id);
            self.start(state, id);
        }
    }
}
