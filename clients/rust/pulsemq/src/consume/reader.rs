//! Handing records to the application.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::time::Instant;

use super::fetcher;
use super::room::Room;
use super::state::{Partition, PartitionId, State, at};
use super::transaction::Acks;
use crate::error::require;
use crate::net::Cluster;
use crate::starts::Starts;
use crate::waiting::{Ticket, Watched};
use crate::{ConsumerOptions, Error, ErrorKind, Record, Result, TopicPartition};

/// What a reader has in common with its fetchers.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    pub group: Option<String>,
    pub options: ConsumerOptions,
    pub state: Watched<State>,
    pub starts: Starts,
    pub room: Room,
}

/// The methods that [`Consumer`](crate::Consumer) and [`GroupConsumer`](crate::GroupConsumer)
/// share. A clone controls the same consumer.
#[derive(Clone)]
pub struct Reader(pub(super) Arc<Shared>);

impl Reader {
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        group: Option<String>,
        options: ConsumerOptions,
    ) -> Result<Self> {
        let starts = Starts::new(options.start);
        let (room, state) = (Room::new(&options)?, Watched::default());
        Ok(Self(Arc::new(Shared { cluster: cluster.clone(), group, options, state, starts, room })))
    }

    /// Waits for the next message, or returns `None` once the consumer is closed. This method is
    /// cancel safe.
    ///
    /// An error with a [`notice`](crate::Error::notice) affects only one partition, so keep
    /// reading.
    pub async fn recv(&self) -> Option<Result<Record>> {
        let mut waiter = self.0.state.watch();
        poll_fn(|cx| self.poll_recv(&mut waiter.ticket, false, cx)).await
    }

    /// With `lend`, the record is [on loan](super::loans).
    pub(super) fn poll_recv(
        &self,
        ticket: &mut Ticket,
        lend: bool,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Record>>> {
        let budget = ready!(tokio::task::coop::poll_proceed(cx));
        let mut state = self.0.state.lock();
        state.process_at_hand();
        if state.rewinding {
            self.rewind(&mut state);
        }
        let before = (state.at_hand.take(), state.ready.len());
        let mut item = state.errors.pop_front().map(Err).or_else(|| state.take());
        state.end_returned_loans(item.is_none().then(|| cx.waker()));
        if lend && let Some(Ok(record)) = &mut item {
            state.lend(record);
        }
        if before != (state.at_hand, state.ready.len()) {
            state.notify();
        }
        state.away_since = (item.is_some() && self.0.group.is_some()).then(Instant::now);
        if item.is_none() && !state.closed {
            return state.pending(ticket, cx);
        }
        drop(state);
        budget.made_progress();
        if let Some(Ok(record)) = &item {
            self.0.cluster.received(record, self.0.group.as_deref());
        }
        Poll::Ready(item)
    }

    /// Moves the read position of a partition and discards its prefetched messages. This also
    /// restarts a stopped partition. A group's committed offset never moves backward.
    pub fn seek(&self, topic: &str, partition: u32, offset: i64) -> Result<()> {
        require(offset >= 0, "the offset must not be negative")?;
        // It may have stopped at a namesake.
        let known = self.0.cluster.known(topic).filter(|_| self.0.group.is_none());
        self.restart(topic, partition, |p| {
            p.place.topic_id = known.map_or(p.place.topic_id, |topic| topic.id);
            p.move_to(at(offset), false);
            p.acks = Acks::starting_at(offset);
            p.loans.clear();
            true
        })
    }

    /// Stops returning messages from a partition until it is resumed, and discards its prefetched
    /// messages.
    pub fn pause(&self, topic: &str, partition: u32) -> Result<()> {
        self.restart(topic, partition, |p| !std::mem::replace(&mut p.paused, true))
    }

    /// Resumes reading a paused partition.
    pub fn resume(&self, topic: &str, partition: u32) -> Result<()> {
        self.restart(topic, partition, |p| std::mem::replace(&mut p.paused, false))
    }

    /// Returns the next offset to read in each partition, or -1 if it is not known yet.
    pub fn positions(&self) -> BTreeMap<TopicPartition, i64> {
        let state = self.0.state.lock();
        state.partitions.values().map(|p| (p.place.name.clone(), p.position.offset)).collect()
    }

    fn restart(
        &self,
        topic: &str,
        partition: u32,
        changed: impl FnOnce(&mut Partition) -> bool,
    ) -> Result<()> {
        let (mut state, name) =
            (self.0.state.lock(), TopicPartition { topic: topic.into(), partition });
        let Some(id) = state.find(&name) else {
            let text = format!("topic {topic:?} partition {partition} is not assigned");
            return Err(ErrorKind::Invalid.because(text));
        };
        if state.touch(id).is_some_and(changed) {
            state.stop(id);
            self.start(&mut state, id);
        }
        Ok(())
    }

    /// Reads on from its position.
    pub(super) fn start(&self, state: &mut State, id: PartitionId) {
        if let Some(p) = state.partitions.get_mut(&id)
            && !(p.paused || p.held || state.closed)
        {
            let work = fetcher::run(self.0.clone(), id, p.place.clone(), p.position);
            p.fetcher = Some(self.0.cluster.spawn(work));
        }
    }

    pub(super) fn stop(&self) {
        self.0.state.update(State::close);
    }

    /// Returns a function that closes the consumer with an error.
    pub(super) fn on_shutdown(&self) -> impl FnOnce(Error) + use<> {
        let shared = self.0.clone();
        move |e| shared.state.update(|state| state.fail(e))
    }
}
