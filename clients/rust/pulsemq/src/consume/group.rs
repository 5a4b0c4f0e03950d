//! Reading as a member of a group, which shares partitions and remembers how far they were read.

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::reader::Reader;
use super::rebalances::Rebalances;
use super::state::{PartitionId, State, at};
use crate::error::{check, exactly, require};
use crate::lifetime::{CLOSE_TIMEOUT, Lifetime};
use crate::member::{Assignment, Member, Owner, Requests, time_to_close};
use crate::net::{Cluster, Connection, Place, Role, follow_redirects};
use crate::outage::Outage;
use crate::protocol::{CommitOffsetItem, CommitOffsetRequest, GroupKind};
use crate::starts::Starts;
use crate::waiting::{Backoff, Ticket, Watched, retry};
use crate::{
    Code, Error, ErrorKind, GroupOptions, Rebalance, Record, Reset, Result, TopicPartition,
};

/// A consumer in a consumer group. It is a `Stream` and has the methods of [`Reader`].
///
/// A message counts as processed when you request the next one. Read through
/// [`records`](Self::records), so that a message is redelivered if your loop exits early.
///
/// As a `Stream`, the consumer also waits until you have dropped a message's value, for up to
/// `poll_interval`. Combinators such as `try_for_each_concurrent` can therefore read ahead, as long
/// as each message stays alive until its work is done. With `buffered`, return the message together
/// with its result, because a failure may wait behind earlier results. Don't decode a message in an
/// earlier stage, because that drops it. If you keep values, as a cache does, copy them or use
/// `records`. Otherwise they are redelivered after a close.
///
/// Offsets are committed periodically, before partitions move, and on close. Dropping the consumer
/// closes it in the background.
pub struct GroupConsumer {
    reader: Reader,
    pub(super) group: Arc<Group>,
    lifetime: Arc<Lifetime>,
    ticket: Ticket, // of the stream
}

impl std::ops::Deref for GroupConsumer {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}

impl futures_core::Stream for GroupConsumer {
    type Item = Result<Record>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let lend = this.group.options.commit_interval.is_some();
        this.reader.poll_recv(&mut this.ticket, lend, cx)
    }
}

/// One loop over a [`GroupConsumer`]. Dropping it returns the current message to the consumer,
/// unless that message was committed. A loop that exits by `?`, `break`, a panic or cancellation
/// therefore skips nothing.
pub struct Records {
    reader: Reader,
    /// The consumer, until the first `recv` has checked that it still exists.
    consumer: Option<Weak<Lifetime>>,
}

impl Records {
    /// Marks the current message as processed and waits for the next one, like [`Reader::recv`].
    /// The first call fails if the consumer has already been dropped.
    pub async fn recv(&mut self) -> Option<Result<Record>> {
        if self.consumer.take().is_some_and(|consumer| consumer.strong_count() == 0) {
            let text = "the consumer was dropped before its first read; keep it in a variable";
            return Some(Err(ErrorKind::Closed.because(text)));
        }
        self.reader.recv().await
    }
}

impl Drop for Records {
    fn drop(&mut self) {
        let mut state = self.reader.0.state.lock();
        let Some(id) = state.at_hand.take() else { return };
        if let Some(p) = state.partitions.get_mut(&id)
            && p.position.offset != p.processed.offset
        {
            p.move_to(p.processed, false);
            state.stop(id);
            self.reader.start(&mut state, id);
        }
        state.notify();
    }
}

pub(super) struct Group {
    pub name: String,
    pub reader: Reader,
    pub options: GroupOptions,
    rebalances: Rebalances,
    moving: tokio::sync::Mutex<()>, // an assignment, or the end
}

impl GroupConsumer {
    pub(crate) fn new(
        cluster: &Arc<Cluster>,
        name: &str,
        topics: &[&str],
        mut options: GroupOptions,
    ) -> Result<Self> {
        let times = [options.commit_interval, Some(options.poll_interval)];
        require(
            !times.contains(&Some(Duration::ZERO)),
            "commit_interval and poll_interval must be greater than 0",
        )?;
        options.consumer.reset.get_or_insert(Reset::Earliest);
        let reader = Reader::new(cluster, Some(name.into()), options.consumer.clone())?;
        reader.0.state.update(|state| {
            state.auto_commit = options.commit_interval.is_some();
            state.commits = state.auto_commit;
        });
        let group = Arc::new(Group {
            name: name.into(),
            reader: reader.clone(),
            options,
            rebalances: Default::default(),
            moving: Default::default(),
        });
        let member = Member::start(
            cluster,
            GroupKind::STREAM,
            name,
            topics,
            &group.options.member,
            group.clone(),
        )?;
        let (ending, committer) = (group.clone(), cluster.spawn(group.clone().commit_often()));
        let lifetime = Lifetime::new(cluster, reader.on_shutdown(), |deadline, _| async move {
            drop(committer);
            ending.reader.stop();
            let _turn = timeout(time_to_close(deadline), ending.moving.lock()).await;
            let all = ending.all();
            _ = timeout(time_to_close(deadline), ending.announce(Rebalance::Revoked, &all)).await;
            ending.give_up(&all, time_to_close(deadline)).await;
            member.close(deadline).await;
        });
        Ok(Self { reader, group, lifetime: lifetime.into(), ticket: Ticket::default() })
    }

    /// Starts a loop that redelivers its current message if it exits early. Calling `recv` on the
    /// consumer itself does not: it always treats the previous message as processed.
    pub fn records(&self) -> Records {
        Records { reader: self.reader.clone(), consumer: Some(Arc::downgrade(&self.lifetime)) }
    }

    /// Commits every message returned so far, including the current one, and waits until the commit
    /// is durable. It fails if a transaction on those messages is open or has just been aborted.
    pub async fn commit(&self) -> Result<()> {
        // One lock covers both steps, so a partition that is lost is either committed or reported.
        let (owned, blocked, commits) = self.group.state().update(|state| {
            state.away_since = state.away_since.and(Some(Instant::now()));
            self.reader.0.note_commit(state);
            let ids = state.unsettled();
            for id in &ids {
                state.partitions.entry(*id).and_modify(|p| p.loans.clear());
            }
            let blocked = ids.iter().any(|id| state.partitions[id].acks.block_commits());
            (state.process_at_hand(), blocked, uncommitted(state, &ids))
        });
        self.group.send_commits(commits, false).await?;
        if blocked {
            let text = "an offset was not committed, because its transaction is open or failed";
            return Err(ErrorKind::Refused(Code::INVALID_TRANSACTION_STATE).because(text));
        }
        let lost = || ErrorKind::Refused(Code::STALE_EPOCH).because("the partition was reassigned");
        owned.then_some(()).ok_or_else(lost)
    }

    /// Commits the processed messages and leaves the group, waiting up to 30 seconds. The current
    /// message is redelivered unless it was committed. A consumer with static membership keeps its
    /// partitions until its session expires.
    pub async fn close(&self) {
        self.close_within(CLOSE_TIMEOUT).await;
    }

    /// Closes the consumer like [`close`](Self::close), with a custom timeout.
    pub async fn close_within(&self, timeout: Duration) {
        self.lifetime.close(timeout).await;
    }
}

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

impl Owner for Arc<Group> {
    fn starts(&self) -> &Starts {
        &self.reader.0.starts
    }

    fn requests(&self) -> &Watched<Requests> {
        &self.reader.0.requests
    }

    fn report(&self, e: Error) {
        self.state().update(|state| e.add_to(&mut state.errors));
    }

    fn renew_session(&self, ends: Instant) {
        self.state().update(|state| state.session_ends = Some(ends));
    }

    async fn apply(&self, mut given: Assignment, _: &str) {
        let (_turn, limit) = (self.moving.lock().await, self.options.member.rebalance_timeout);
        let gone = self.state().lock().select(|p| given.get(&p.place) != Some(&p.owner_epoch));
        self.state().lock().hold(&gone);
        let finished = |s: &State| {
            let open = |id| s.partitions.get(id).is_some_and(|p| p.acks.open.is_some());
            s.closed || !gone.iter().any(|id| s.at_hand == Some(*id) || open(id))
        };
        _ = timeout(limit / 4 * 3, self.state().until(finished)).await;
        self.announce(Rebalance::Revoked, &gone).await;
        self.give_up(&gone, limit / 5).await;

        let added = {
            let mut state = self.state().lock();
            if state.closed {
                return;
            }
            state.partitions.values().for_each(|p| _ = given.remove(&p.place));
            let added: Vec<_> =
                given.into_iter().map(|(place, epoch)| state.add(place, epoch).0).collect();
            state.hold(&added);
            added
        };
        self.announce(Rebalance::Assigned, &added).await;
        let mut state = self.state().lock();
        for id in added {
            state.partitions.entry(id).and_modify(|p| p.held = false);
            self.reader.start(&mut state, id);
        }
    }

    fn lose_all(&self, failure: Option<Error>) {
        self.tell(Rebalance::Lost, self.forget(&self.all()));
        self.state().update(|state| {
            state.closed |= failure.is_some();
            state.errors.extend(failure);
        });
    }

    fn stuck(&self) -> bool {
        self.state().lock().away_since.is_some_and(|at| at.elapsed() > self.options.poll_interval)
    }
}

impl Group {
    pub fn state(&self) -> &Watched<State> {
        &self.reader.0.state
    }

    fn all(&self) -> Vec<PartitionId> {
        self.state().lock().select(|_| true)
    }

    fn names(&self, ids: &[PartitionId]) -> Vec<TopicPartition> {
        let state = self.state().lock();
        ids.iter().filter_map(|id| Some(state.partitions.get(id)?.place.name.clone())).collect()
    }

    fn forget(&self, ids: &[PartitionId]) -> Vec<TopicPartition> {
        let mut state = self.state().lock();
        state.hold(ids);
        ids.iter().filter_map(|id| state.remove(*id)).collect()
    }

    /// Gives up a partition if a commit failed because it has another owner.
    pub fn lose_if_stale(&self, id: PartitionId, e: &Error) {
        if e.code() == Code::STALE_EPOCH {
            self.tell(Rebalance::Lost, self.forget(&[id]));
            self.reader.0.requests.update(|requests| requests.reapply = true);
        }
    }

    fn tell(&self, what: Rebalance, mut partitions: Vec<TopicPartition>) {
        if let Some(callback) = &self.options.on_rebalance
            && !partitions.is_empty()
        {
            partitions.sort();
            let (callback, reader) = (callback.clone(), self.reader.clone());
            let call = move || callback(what, &partitions, &reader);
            self.rebalances.push(&self.reader.0.cluster.runtime, call);
        }
    }

    /// Calls the rebalance callback, and waits for this call and all earlier ones.
    async fn announce(&self, what: Rebalance, ids: &[PartitionId]) {
        self.tell(what, self.names(ids));
        self.rebalances.finished().await;
    }

    async fn give_up(self: &Arc<Self>, gone: &[PartitionId], limit: Duration) {
        _ = timeout(limit, self.send_commits(self.unstored_starts(), false)).await;
        if self.options.commit_interval.is_some()
            && let Err(e) = retry(limit, || self.commit(gone, false)).await
        {
            log::warn!("{e}; group {:?} will receive some messages again", self.name);
        }
        if self.options.commit_interval.is_some() && self.state().lock().loans_delay(gone) {
            log::warn!(
                "group {:?} will receive messages again, because they were unfinished or still in \
                 use; if you keep finished messages, copy their values or call commit",
                self.name
            );
        }
        self.forget(gone);
    }

    async fn commit(self: &Arc<Self>, ids: &[PartitionId], deferrable: bool) -> Result<()> {
        let commits = uncommitted(&self.state().lock(), ids);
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
        self.state()
            .lock()
            .partitions
            .entry(id)
            .and_modify(|p| p.committed = p.committed.max(Some(offset)));
        Ok(())
    }

    /// Stores the start positions once a group with manual commits is known to commit. Otherwise,
    /// a partition's next owner would start at a later "latest".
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

    fn unstored_starts(&self) -> Vec<Commit> {
        let (state, mut commits) = (self.state().lock(), Vec::new());
        if !state.commits {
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

    async fn commit_often(self: Arc<Self>) {
        let Some(interval) = self.options.commit_interval else { return self.store_starts().await };
        // Of these the next assignment tells more.
        let mut told =
            HashSet::from([Code::STALE_EPOCH, Code::UNKNOWN_TOPIC, Code::INVALID_PARTITION]);
        let mut outage = Outage::new(format!("committing for group {:?}", self.name));
        loop {
            sleep(interval).await;
            let ids = self.state().lock().unsettled();
            self.state().lock().expire_loans(&ids, self.options.poll_interval);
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
