//! Reading as a member of a group, which shares partitions and remembers how far they were read.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;

use super::ack::Deadlines;
use super::delivery::{GroupDelivery, Records};
use super::reader::Reader;
use super::rebalances::Rebalances;
use super::state::{PartitionId, State};
use crate::error::{isolate, require};
use crate::lifetime::{CLOSE_TIMEOUT, Lifetime};
use crate::member::{Assignment, Member, Owner, Requests};
use crate::net::Cluster;
use crate::protocol::GroupKind;
use crate::starts::Starts;
use crate::waiting::{Ticket, Watched};
use crate::{Code, Error, ErrorKind, GroupOptions, Rebalance, Reset, Result, TopicPartition};

/// A consumer in a consumer group. It has the methods of [`Reader`].
///
/// A message is finished only when its [handler](Self::handle) returns `Ok`, or when you ack it.
/// The consumer is a `Stream` of [`GroupDelivery`] items, and [`records`](Self::records) starts a
/// loop over them.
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
    type Item = Result<GroupDelivery>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.reader.poll_delivery(&mut this.ticket, cx)
    }
}

pub(super) struct Group {
    pub name: String,
    pub reader: Reader,
    pub options: GroupOptions,
    rebalances: Rebalances,
    pub moving: tokio::sync::Mutex<()>, // an assignment, or the end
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
            state.manual = options.commit_interval.is_none();
            (state.commits, state.commit_start) = (!state.manual, true);
            state.deadlines = Some(Deadlines::new(options.poll_interval));
            state.calls.concurrency = 1;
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
        let needs_producers = cluster.handlers.subscribe();
        let end = |deadline, with_client| async move {
            let work_ends = if with_client { Instant::now() } else { deadline };
            ending.finish_calls(work_ends, deadline).await;
            drop(needs_producers);
            drop(committer);
            ending.give_up_all(deadline).await;
            member.close(deadline).await;
        };
        let lifetime = Lifetime::new(cluster, reader.on_shutdown(), end).into();
        Ok(Self { reader, group, lifetime, ticket: Ticket::default() })
    }

    // These two are not in `GroupOptions`, because a new field breaks a literal that lists them all.

    /// Sets how many partitions a [handler](Self::handle) processes at a time. The default is 1.
    #[must_use]
    pub fn with_concurrency(self, concurrency: u32) -> Self {
        self.group.state().lock().calls.concurrency = concurrency as usize;
        self
    }

    /// Sets whether a group in manual mode stores its start before its first ack or commit. The
    /// default is true.
    #[must_use]
    pub fn with_commit_start(self, commit_start: bool) -> Self {
        self.group.state().lock().commit_start = commit_start;
        self
    }

    /// Starts a loop over the group's messages. Ack each one after your work.
    pub fn records(&self) -> Records {
        let consumer = Some(Arc::downgrade(&self.lifetime));
        Records { reader: self.reader.clone(), consumer, ticket: Ticket::default() }
    }

    /// Acks the message of the last [`recv`](Reader::recv), commits all finished messages, and waits
    /// until the commit is durable. It first waits for the sends of the handler calls that have
    /// returned. It acks nothing while a [handler](Self::handle) runs, or in a rebalance callback.
    ///
    /// It never acks a [`GroupDelivery`], which may still be in progress. Call its `ack` first.
    /// After a failure in a loop over `recv`, don't commit. A close stores the acks.
    ///
    /// # Errors
    ///
    /// Stores the finished messages and then fails with [`ErrorKind::Unfinished`] if a delivery or a
    /// message of an earlier read has no ack, even after its loop has exited. That message is
    /// redelivered. A read that times out counts as the last read. It also fails if a transaction on
    /// the messages is open or has just been aborted.
    ///
    /// It fails with `STALE_EPOCH` if the last message's partition was lost, or has moved because a
    /// rebalance reached its deadline. After a close, it works until another consumer takes over,
    /// unless the close has called `on_rebalance`.
    pub async fn commit(&self) -> Result<()> {
        self.group.commit_returned().await
    }

    /// Waits for running handlers and their sends, commits the finished messages and leaves the
    /// group. After 30 seconds, it cancels the handlers. A message without an ack is redelivered. A
    /// consumer with static membership keeps its partitions until its session expires.
    pub async fn close(&self) {
        self.close_within(CLOSE_TIMEOUT).await;
    }

    /// Closes the consumer like [`close`](Self::close), with a custom timeout.
    pub async fn close_within(&self, timeout: Duration) {
        self.lifetime.close(timeout).await;
    }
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
        self.state().update(|state| {
            state.session_ends = Some(ends);
            // A stream can't see that its read was canceled. This update wakes a read that is still
            // pending, which stops the poll interval again.
            state.away_since.get_or_insert_with(Instant::now);
        });
    }

    async fn apply(&self, mut given: Assignment, _: &str) {
        let (turn, limit) = (self.moving.lock().await, self.options.member.rebalance_timeout);
        let gone = self.state().lock().select(|p| given.get(&p.place) != Some(&p.owner_epoch));
        self.state().lock().hold(&gone);
        self.wait_for_application(&gone, limit / 4 * 3).await;
        if self.state().lock().closed {
            // The close gives up the partitions. Confirming the assignment would move them earlier.
            drop(turn);
            return std::future::pending().await;
        }
        self.announce(Rebalance::Revoked, &gone).await;
        self.commit_last(&gone, limit / 5).await;
        self.forget(&gone);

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
        if self.requests().lock().end.is_some() {
            // The member is about to end, perhaps because the callback has failed.
            drop(turn);
            return std::future::pending().await;
        }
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
            state.errors.extend(failure.clone());
            state.failure = state.failure.take().or(failure);
        });
    }

    fn stuck(&self) -> Option<String> {
        let (mut state, limit) = (self.state().lock(), self.options.poll_interval);
        super::calls::detach_hung(&self.reader, &mut state, &self.name, limit);
        let (since, cause) = match state.calls.oldest_start() {
            Some(start) => (start, "a handler did not return in time"),
            None => (state.away_since?, "the application did not poll or commit in time"),
        };
        (since.elapsed() > limit).then(|| format!("{cause} (poll_interval is {limit:?})"))
    }
}

impl Group {
    pub fn state(&self) -> &Watched<State> {
        &self.reader.0.state
    }

    /// Returns the partitions that the member owns.
    pub fn all(&self) -> Vec<PartitionId> {
        let state = self.state().lock();
        state.select(|_| !state.left)
    }

    fn names(&self, ids: &[PartitionId]) -> Vec<TopicPartition> {
        let state = self.state().lock();
        ids.iter().filter_map(|id| Some(state.partitions.get(id)?.place.name.clone())).collect()
    }

    fn forget(&self, ids: &[PartitionId]) -> Vec<TopicPartition> {
        let mut state = self.state().lock();
        state.hold(ids);
        self.warn_of_uncommitted(&state, ids);
        let names = ids.iter().filter_map(|id| state.remove(*id)).collect();
        state.notify();
        names
    }

    /// Gives up a partition if a commit failed because it has another owner. After a close, the
    /// partition stays, so that a repeated commit fails too.
    pub fn lose_if_stale(&self, id: PartitionId, e: &Error) {
        if e.code() == Code::STALE_EPOCH && !self.state().lock().left {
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
            let call = move || {
                let call = || callback(what, &partitions, &reader);
                if what != Rebalance::Assigned {
                    isolate("on_rebalance", call);
                } else if let Err(panic) = catch_unwind(AssertUnwindSafe(call)) {
                    // The callback may have missed a seek, so nothing may be read.
                    let e = assignment_failure(&*panic);
                    reader.0.requests.update(|requests| requests.end = Some(e));
                }
            };
            self.rebalances.push(&self.reader.0.cluster.runtime, call);
        }
    }

    /// Calls the rebalance callback, and waits for this call and all earlier ones.
    pub async fn announce(&self, what: Rebalance, ids: &[PartitionId]) {
        self.tell(what, self.names(ids));
        self.rebalances.finished().await;
    }
}

fn assignment_failure(panic: &(dyn Any + Send)) -> Error {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
    ErrorKind::Handler.because(format!("on_rebalance panicked for assigned partitions: {message}"))
}
