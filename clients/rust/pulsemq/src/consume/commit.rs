//! Committing a group's offsets: "Explicit commits" in `docs/protocol/behaviour.md`.

use std::collections::HashSet;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::group::Group;
use super::state::{PartitionId, State, at};
use crate::error::{check, exactly};
use crate::member::Owner;
use crate::net::{Cluster, Connection, Place, Role, follow_redirects};
use crate::outage::Outage;
use crate::protocol::{CommitOffsetItem, CommitOffsetRequest};
use crate::waiting::Backoff;
use crate::{Code, ErrorKind, Result};

type Commit = (PartitionId, Place, CommitOffsetItem);

/// Returns the commits that the given partitions need.
fn uncommitted(state: &State, ids: &[PartitionId]) -> Vec<Commit> {
    let mut commits = Vec::new();
    for id in ids {
        if let Some(p) = state.partitions.get(id)
            && let next = p.committable()
            && p.committed.is_some_and(|done| done < next.offset)
            && !p.acks.block_commits()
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
    /// Commits every record that a read has returned or a handler has finished, or fails.
    pub async fn commit_returned(self: &Arc<Self>) -> Result<()> {
        let stale = |why| ErrorKind::Refused(Code::STALE_EPOCH).because(why);
        // One lock covers all steps, so a partition that is lost is either committed or reported.
        let (owned, blocked, commits) = self.state().update(|state| {
            state.away_since = state.away_since.and(Some(Instant::now()));
            self.reader.0.note_commit(state);
            if state.last_read.is_some_and(|id| !state.partitions.contains_key(&id)) {
                state.at_hand = state.last_read.take(); // commits now fail until the next read
            }
            let mut ids = state.unsettled();
            if state.left {
                ids.retain(|id| state.partitions[id].has_uncommitted());
                if self.options.on_rebalance.is_some() && !ids.is_empty() {
                    return Err(stale("the partitions were revoked; commit before you close"));
                }
            }
            for id in &ids {
                state.partitions.entry(*id).and_modify(|p| p.loans.clear());
            }
            let blocked = ids.iter().any(|id| state.partitions[id].acks.block_commits());
            Ok((state.process_at_hand(), blocked, uncommitted(state, &ids)))
        })?;
        self.send_commits(commits, false).await?;
        if blocked {
            let text = "an offset was not committed, because its transaction is open or failed";
            return Err(ErrorKind::Refused(Code::INVALID_TRANSACTION_STATE).because(text));
        }
        if owned { Ok(()) } else { Err(stale("the partition was reassigned")) }
    }

    pub async fn commit(self: &Arc<Self>, ids: &[PartitionId], deferrable: bool) -> Result<()> {
        let commits = uncommitted(&self.state().lock(), ids);
        self.send_commits(commits, deferrable).await
    }

    pub async fn send_commits(self: &Arc<Self>, due: Vec<Commit>, deferrable: bool) -> Result<()> {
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

    /// Stores the start positions that the fetchers of a group with manual commits have left.
    /// Otherwise, a partition's next owner would start at a later "latest".
    async fn store_starts(self: Arc<Self>) {
        let mut outage = Outage::new(format!("storing the start of group {:?}", self.name));
        loop {
            self.reader.0.starts_due.notified().await;
            let mut backoff = Backoff::RECONNECT;
            while let Err(e) = self.send_commits(self.unstored_starts(), false).await {
                outage.retrying(&self.reader.0.cluster, &e, &backoff);
                backoff.wait(&e).await;
            }
            outage.end();
        }
    }

    pub fn unstored_starts(&self) -> Vec<Commit> {
        let (state, mut commits) = (self.state().lock(), Vec::new());
        if !(state.commits || state.commit_start) {
            return commits;
        }
        for (id, p) in &state.partitions {
            if let Some(start) = p.unstored_start
                && p.committed == Some(-1)
                && p.acks.open.is_none()
            {
                commits.push((*id, p.place.clone(), p.commit_item(at(start))));
            }
        }
        commits
    }

    pub async fn commit_often(self: Arc<Self>) {
        let Some(interval) = self.options.commit_interval else { return self.store_starts().await };
        // Of these the next assignment tells more.
        let mut told =
            HashSet::from([Code::STALE_EPOCH, Code::UNKNOWN_TOPIC, Code::INVALID_PARTITION]);
        let mut outage = Outage::new(format!("committing for group {:?}", self.name));
        loop {
            sleep(interval).await;
            let ids = self.state().lock().unsettled();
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
