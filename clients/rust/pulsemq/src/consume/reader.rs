//! Handing records to the application.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::time::Instant;

use super::fetcher;
use super::room::Room;
use super::state::{PartitionId, Position, State, at};
use super::transaction::Acks;
use crate::error::require;
use crate::member::Requests;
use crate::net::Cluster;
use crate::starts::Starts;
use crate::waiting::{Guard, Ticket, Watched};
use crate::{ConsumerOptions, Error, ErrorKind, Record, Result, Start, TopicPartition};

/// What a reader has in common with its fetchers.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    pub group: Option<String>,
    pub options: ConsumerOptions,
    pub state: Watched<State>,
    pub starts: Starts,
    pub room: Room,
    pub requests: Watched<Requests>,
}

impl Shared {
    /// Returns whether the group stores its start even if the application never acks or commits.
    pub fn stores_start(&self, state: &State) -> bool {
        self.options.start != Start::Earliest && state.commit_start
    }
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
        Ok(Self(Arc::new(Shared {
            cluster: cluster.clone(),
            group,
            options,
            state,
            starts,
            room,
            requests: Watched::default(),
        })))
    }

    /// Waits for the next message, or returns `None` once the consumer is closed. This method is
    /// cancel safe.
    ///
    /// An error with a [`notice`](crate::Error::notice) affects only one partition, and the
    /// consumer resumes by itself after a [temporary](crate::Error::temporary) one, so keep reading.
    ///
    /// In a consumer group, [`ack`](Self::ack) each message. The next call otherwise fails with
    /// [`ErrorKind::Unfinished`], and the message is redelivered. If that keeps happening, reads back
    /// off for up to a second. To read on before you ack, set
    /// [`commit_interval`](crate::GroupOptions::commit_interval) to `None`.
    pub async fn recv(&self) -> Option<Result<Record>> {
        let mut waiter = self.0.state.watch();
        poll_fn(|cx| self.poll_recv(&mut waiter.ticket, cx)).await
    }

    pub(super) fn poll_recv(
        &self,
        ticket: &mut Ticket,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Record>>> {
        self.poll_read(ticket, false, cx, |record, _| record)
    }

    /// Makes one read. In a group, `wrap` also gets the record's partition and its number of moves.
    /// A streamed record doesn't block the next read, because its drop is noticed.
    pub(super) fn poll_read<T>(
        &self,
        ticket: &mut Ticket,
        streamed: bool,
        cx: &mut Context<'_>,
        wrap: impl FnOnce(Record, Option<(PartitionId, u64)>) -> T,
    ) -> Poll<Option<Result<T>>> {
        let budget = ready!(tokio::task::coop::poll_proceed(cx));
        let mut state = self.0.state.lock();
        let now = self.0.group.is_some().then(Instant::now);
        let previous = state.at_hand.map(|read| read.id);
        if let Some(now) = now
            && let Some(end) = self.begin_read(&mut state, now)
        {
            budget.made_progress();
            return Poll::Ready(end.map(Err));
        }
        let item = self.take(&mut state, now);
        if now.is_some() {
            state.away_since = now.filter(|_| item.is_some());
            end_read(&mut state, previous, streamed);
        }
        if item.is_none() && !state.closed {
            return state.pending(ticket, cx);
        }
        let source = state.at_hand.map(|read| (read.id, read.moves));
        drop(state);
        budget.made_progress();
        if let Some(Ok(record)) = &item {
            self.0.cluster.received(record, self.0.group.as_deref());
        }
        Poll::Ready(item).map_ok(|record| wrap(record, source))
    }

    /// Starts a group's read. It returns `Some` if the read ends at once, with or without an error.
    #[inline]
    fn begin_read(&self, state: &mut Guard<'_, State>, now: Instant) -> Option<Option<Error>> {
        if state.calls.looping {
            let text = "cannot read from a consumer while its handler is running";
            return Some(Some(ErrorKind::Invalid.because(text)));
        }
        if state.closed {
            return Some(state.errors.pop_front()); // a commit still covers the last read
        }
        state.exits.for_commit = None;
        let previous = state.at_hand.take();
        if state.may_read(previous, now) {
            return None;
        }
        let e = state.check_read(previous, now)?;
        state.away_since = Some(now);
        Some(Some(self.fail_unfinished(state, e)))
    }

    /// Returns the next record or error, if there is one. Only a group needs the time.
    #[inline(always)] // each call in between would copy the record
    pub(super) fn take(&self, state: &mut State, now: Option<Instant>) -> Option<Result<Record>> {
        if let Some((deadlines, now)) = state.deadlines.as_mut().zip(now) {
            deadlines.advance(now);
        }
        if state.rewinding {
            self.rewind(state);
        }
        if let Some(e) = state.errors.pop_front() {
            return Some(Err(e));
        }
        let session_has_ended = state.session_ends.is_some() && now > state.session_ends;
        if session_has_ended || self.backs_off(&mut state.redeliveries) {
            return None;
        }
        let item = state.take(self.0.options.fetch_bytes as usize);
        if item.is_none() {
            self.evict_paused(state);
        }
        item
    }

    /// Moves the read position of a partition and discards its prefetched messages. This also
    /// restarts a stopped partition. In a group, acks of the partition's earlier messages then do
    /// nothing. A group's committed offset never moves backward.
    ///
    /// A handler call that has returned and waits for its sends is not skipped. If one of them fails,
    /// the partition moves back to that call's message.
    pub fn seek(&self, topic: &str, partition: u32, offset: i64) -> Result<()> {
        require(offset >= 0, "the offset must not be negative")?;
        // It may have stopped at a namesake.
        let known = self.0.cluster.known(topic).filter(|_| self.0.group.is_none());
        let mut state = self.0.state.lock();
        let id = assigned(&state, topic, partition)?;
        if let Some(p) = state.touch(id) {
            p.place.topic_id = known.map_or(p.place.topic_id, |topic| topic.id);
            p.keep_waiting_calls();
            p.move_to(at(offset), false);
            p.acks = Acks::starting_at(offset);
        }
        state.stop(id);
        self.start(&mut state, id);
        state.notify();
        Ok(())
    }

    /// Stops returning messages from a partition until it is resumed. Its prefetched messages are
    /// kept, unless another partition needs the space.
    pub fn pause(&self, topic: &str, partition: u32) -> Result<()> {
        self.set_paused(topic, partition, true)
    }

    /// Resumes reading a paused partition.
    pub fn resume(&self, topic: &str, partition: u32) -> Result<()> {
        self.set_paused(topic, partition, false)
    }

    /// Returns the next offset to read in each partition, or -1 if it is not known yet.
    pub fn positions(&self) -> BTreeMap<TopicPartition, i64> {
        let state = self.0.state.lock();
        let owned = state.partitions.values().filter(|_| !state.left);
        owned.map(|p| (p.place.name.clone(), p.position.offset)).collect()
    }

    fn set_paused(&self, topic: &str, partition: u32, paused: bool) -> Result<()> {
        let mut state = self.0.state.lock();
        let id = assigned(&state, topic, partition)?;
        let Some(p) = state.touch(id).filter(|p| p.paused != paused) else { return Ok(()) };
        p.paused = paused;
        p.prefetched.backlog.update(|backlog| backlog.paused = paused);
        if paused {
            p.skip_gap();
            p.prefetched.charge_decoded(&self.0.room);
        } else if p.fetcher.is_none() && p.prefetched.is_empty() {
            self.start(&mut state, id); // an error had stopped it
        } else {
            state.enqueue(id);
        }
        state.notify();
        Ok(())
    }

    /// Discards the newest records of paused partitions while they keep the others from reading.
    /// Only an empty poll calls this, because the application otherwise frees space by itself.
    fn evict_paused(&self, state: &mut State) {
        let room = &self.0.room;
        while room.blocks_fetches() {
            let mut reading =
                state.partitions.values().filter(|p| !p.paused && p.fetcher.is_some());
            if !reading.any(|p| p.fetching || room.blocks_pushes()) {
                return;
            }
            let paused =
                state.partitions.iter_mut().filter(|(_, p)| p.paused && !p.prefetched.is_empty());
            let Some((&id, p)) = paused.max_by_key(|(_, p)| p.prefetched.backlog.lock().bytes)
            else {
                return;
            };
            if let Some(from) = p.prefetched.drop_newest() {
                self.start_at(state, id, Some(from));
            } else {
                state.stop(id);
                self.start(state, id);
            }
        }
    }

    /// Starts fetching at the partition's position.
    pub(super) fn start(&self, state: &mut State, id: PartitionId) {
        self.start_at(state, id, None);
    }

    fn start_at(&self, state: &mut State, id: PartitionId, from: Option<Position>) {
        if let Some(p) = state.partitions.get_mut(&id)
            && !(p.held || state.closed)
        {
            let (from, backlog) = (from.unwrap_or(p.position), p.prefetched.backlog.clone());
            let work = fetcher::run(self.0.clone(), id, p.place.clone(), from, backlog);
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

/// Notes what a group's read has returned. `previous` is the partition of the read before it.
#[inline]
fn end_read(state: &mut Guard<'_, State>, previous: Option<PartitionId>, streamed: bool) {
    let State { at_hand, last_read, manual, .. } = &mut **state;
    if let Some(read) = at_hand {
        read.streamed = streamed;
        read.blocks_next = !streamed && !*manual;
        if *manual {
            *last_read = Some(read.id);
        }
    }
    if previous != at_hand.map(|read| read.id) {
        state.notify();
    }
}

fn assigned(state: &State, topic: &str, partition: u32) -> Result<PartitionId> {
    state.find(&TopicPartition { topic: topic.into(), partition }).ok_or_else(|| {
        ErrorKind::Invalid.because(format!("topic {topic:?} partition {partition} is not assigned"))
    })
}
