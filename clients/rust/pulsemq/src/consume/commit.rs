//! Committing a group's offsets: "Explicit commits" in `docs/protocol/behaviour.md`.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::ack::{Read, ack};
use super::group::Group;
use super::rebalances::in_callback;
use super::state::{Partition, PartitionId, State};
use crate::error::{check, exactly};
use crate::member::Owner;
use crate::net::{Cluster, Connection, Place, Role, follow_redirects};
use crate::outage::Outage;
use crate::protocol::{CommitOffsetItem, CommitOffsetRequest};
use crate::waiting::Guard;
use crate::{Code, Error, ErrorKind, Result};

/// How often a group in manual mode commits its acks.
const MANUAL_INTERVAL: Duration = Duration::from_secs(1);

type Commit = (PartitionId, Place, CommitOffsetItem);

/// Returns the commits that the given partitions need.
fn uncommitted(state: &State, ids: &[PartitionId]) -> Vec<Commit> {
    let mut commits = Vec::new();
    for id in ids {
        if let Some(p) = state.partitions.get(id)
            && let next = p.committable()
            && p.committed.is_some_and(|done| done < next.offset)
            && p.acks.open.is_none()
        {
            commits.push((*id, p.place.clone(), p.commit_item(next)));
        }
    }
    commits
}

pub(super) async fn send_commit(
    cluster: &Arc<Cluster>,
    group: &str,
    place: &Place,
    item: CommitOffsetItem,
    deferrable: bool,
) -> Result<()> {
    let offset = item.offset;
    let request = &CommitOffsetRequest {
        group: group.into(),
        items: vec![item],
        deferrable,
        ..Default::default()
    };
    let send = |live: Arc<Connection>| async move {
        let [result] = exactly(live.ask(request).await?.items)?;
        // One below the earliest offset counts as committed: nothing is left before it.
        let below = result.error.offsets.as_ref().is_some_and(|kept| offset < kept.earliest);
        if below { Ok(()) } else { check(&result.error) }
    };
    let sent = follow_redirects(|| async {
        // Waiting for a connection would delay the other partitions.
        cluster.fail_if_down(Role::Consume, place).await?;
        cluster.with_leader(Role::Consume, place, send).await
    });
    sent.await
}

impl Group {
    /// Acks the last read and commits every finished record, or fails.
    pub async fn commit_returned(self: &Arc<Self>) -> Result<()> {
        let stale = |why| ErrorKind::Refused(Code::STALE_EPOCH).because(why);
        // A rebalance has already waited for the calls, and can't wait longer.
        let may_ack = !in_callback() && {
            let last_read = || self.state().lock().at_hand.map(|read| (read.id, read.offset));
            let before = last_read();
            self.wait_for_sends().await;
            before == last_read()
        };
        // One lock covers all steps, so a partition that is lost is either committed or reported.
        let (owned, blocked, unfinished, commits) = {
            let state = &mut self.state().lock();
            state.away_since = state.away_since.and(Some(Instant::now()));
            state.commits = true;
            if state.last_read.is_some_and(|id| !state.partitions.contains_key(&id)) {
                // Commits now fail until the next read.
                state.at_hand = state.last_read.take().map(|id| Read {
                    id,
                    offset: -1,
                    moves: 0,
                    blocks_next: false,
                    streamed: false,
                });
            }
            let mut ids = state.unsettled();
            if state.left {
                ids.retain(|id| state.partitions[id].has_uncommitted());
                if self.options.on_rebalance.is_some() && !ids.is_empty() {
                    return Err(stale("the partitions were revoked; commit before you close"));
                }
            }
            let owned = state.at_hand.is_none_or(|read| state.partitions.contains_key(&read.id));
            let unfinished = self.ack_last_read(state, may_ack);
            for id in &ids {
                state.partitions.entry(*id).and_modify(Partition::release_collected);
            }
            let blocked = ids.iter().any(|id| state.partitions[id].acks.block_commits());
            state.notify();
            (owned, blocked, unfinished, uncommitted(state, &ids))
        };
        let sent = self.send_commits(commits, false).await;
        unfinished.map_or(sent, Err)?;
        if blocked {
            let text = "an offset was not committed, because its transaction is open or failed";
            return Err(ErrorKind::Refused(Code::INVALID_TRANSACTION_STATE).because(text));
        }
        if owned { Ok(()) } else { Err(stale("the partition was reassigned")) }
    }

    /// Waits for the sends of the handler calls that have returned.
    async fn wait_for_sends(&self) {
        let ends: Vec<_> = {
            let state = self.state().lock();
            let waiting = state.touched().filter(|(_, p)| p.waiting_calls > 0);
            waiting.map(|(id, p)| (id, p.position.offset)).collect()
        };
        let has_ended = |state: &State, (id, end): &(PartitionId, i64)| {
            state.partitions.get(id).is_none_or(|p| {
                p.waiting_calls == 0 || (p.seeked_past.is_none() && p.first_open().offset >= *end)
            })
        };
        self.state()
            .until(|state| state.left || ends.iter().all(|end| has_ended(state, end)))
            .await;
    }

    /// Acks the last read, unless it is a delivery. If a message is still open, it gives that back
    /// and returns its error. Without `may_ack`, a loop may still be working on its last read.
    fn ack_last_read(&self, state: &mut Guard<'_, State>, may_ack: bool) -> Option<Error> {
        if state.calls.looping {
            return None;
        }
        if let Some(Read { id, offset, streamed: false, .. }) = state.at_hand.filter(|_| may_ack) {
            ack(state, id, offset, |_, _| true);
        }
        let in_progress = state.at_hand.filter(|_| !may_ack);
        let open = state.first_unacked("before the commit", |id, p| {
            in_progress
                .is_none_or(|read| read.id != id || p.open.first_below(read.offset).is_some())
        });
        let abandoned = state.exits.for_commit.take();
        let unfinished = state.dropped.take().or(open);
        unfinished.map(|e| self.reader.fail_unfinished(state, e)).or(abandoned)
    }

    /// Commits the finished records of these partitions. A consumer in manual mode that only looks
    /// at messages leaves no offset.
    pub async fn commit(self: &Arc<Self>, ids: &[PartitionId], deferrable: bool) -> Result<()> {
        let commits = {
            let state = self.state().lock();
            let wanted = state.commits || self.reader.0.stores_start(&state);
            uncommitted(&state, if wanted { ids } else { &[] })
        };
        self.send_commits(commits, deferrable).await
    }

    async fn send_commits(self: &Arc<Self>, due: Vec<Commit>, deferrable: bool) -> Result<()> {
        let mut commits = JoinSet::new();
        for (id, place, item) in due {
            commits.spawn(self.clone().commit_one(id, place, item, deferrable));
        }
        let mut outcome = Ok(());
        while let Some(done) = commits.join_next().await {
            outcome = outcome.and(done.unwrap_or_else(|e| Err(ErrorKind::Closed.because(e))));
        }
        outcome
    }

    async fn commit_one(
        self: Arc<Self>,
        id: PartitionId,
        place: Place,
        item: CommitOffsetItem,
        deferrable: bool,
    ) -> Result<()> {
        let offset = item.offset;
        let sent = send_commit(&self.reader.0.cluster, &self.name, &place, item, deferrable);
        sent.await.inspect_err(|e| self.lose_if_stale(id, e))?;
        self.state().update(|state| {
            state.partitions.entry(id).and_modify(|p| p.committed = p.committed.max(Some(offset)));
        });
        Ok(())
    }

    pub async fn commit_often(self: Arc<Self>) {
        let interval = self.options.commit_interval.unwrap_or(MANUAL_INTERVAL);
        // Of these the next assignment tells more.
        let mut told =
            HashSet::from([Code::STALE_EPOCH, Code::UNKNOWN_TOPIC, Code::INVALID_PARTITION]);
        let mut outage = Outage::new(format!("committing for group {:?}", self.name));
        loop {
            sleep(interval).await;
            // The update also wakes a waiting read, which checks for overdue messages.
            let ids = self.state().update(State::unsettled);
            let Err(e) = self.commit(&ids, true).await else {
                outage.end();
                continue;
            };
            if !self.reader.0.cluster.retries(&e) {
                if e.temporary() {
                    outage.stopped(&e);
                }
                if told.insert(e.code()) {
                    self.report(e);
                }
            }
        }
    }
}
