//! Reading one partition ahead, by FETCH or SUBSCRIBE: "Reading" in `docs/protocol/behaviour.md`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::delivering::{Delivering, Following};
use super::group::send_commit;
use super::reader::Shared;
use super::room::Backlogged;
use super::state::{Chunk, Partition, PartitionId, Position, State, at};
use super::transaction::Acks;
use crate::error::{check, exactly};
use crate::net::{Connection, Place, Role};
use crate::protocol::{Failure, FetchOffsetsItem, FetchOffsetsRequest, FetchRequest};
use crate::records::Batch;
use crate::waiting::{Backoff, Guard, Watched, millis, retry};
use crate::{Code, Error, ErrorKind, Reset, Result, Start};

/// Fetches wait only at brokers that allow too few subscriptions.
const FETCH_WAIT: Duration = Duration::from_millis(500);
const FETCH_WAIT_SHARED: Duration = Duration::from_millis(25); // where partitions wait their turn
const REFETCHES_MAX: u32 = 3;

struct Fetcher<'a> {
    shared: &'a Shared,
    id: PartitionId,
    place: &'a Place,
    next: Position,
    /// The buffered bytes that the application has not started on.
    backlog: Arc<Watched<usize>>,
    refetches: u32,
    backoff: Backoff,
}

pub async fn run(shared: Arc<Shared>, id: PartitionId, place: Place, next: Position) {
    let (shared, place) = (&*shared, &place);
    let (backlog, backoff) = (Arc::default(), Backoff::RETRY);
    let mut fetcher = Fetcher { shared, id, place, next, backlog, refetches: 0, backoff };
    loop {
        let Err(e) = fetcher.step().await else { continue };
        if let Err(e) = fetcher.recover(&e).await {
            _ = fetcher.tell(e, None);
            return;
        }
        shared.cluster.warn_of_storage_error(place, &e);
        fetcher.backoff.wait(&e).await;
    }
}

impl Fetcher<'_> {
    /// Fails when the partition has been stopped: an aborted task may run on for a moment.
    fn state(&self) -> Result<Guard<'_, State>> {
        let state = self.shared.state.lock();
        match state.partitions.get(&self.id).and_then(|p| p.fetcher.as_ref()) {
            Some(task) if task.0.id() == tokio::task::id() => Ok(state),
            _ => Err(ErrorKind::Closed.because("the partition was stopped")),
        }
    }

    fn partition<R>(&self, work: impl FnOnce(&mut Partition) -> R) -> Result<R> {
        Ok(work(self.state()?.touch(self.id).expect("state() checked that the partition exists")))
    }

    async fn step(&mut self) -> Result<()> {
        let (Shared { cluster, group, options, .. }, place) = (self.shared, self.place);
        if let Some(group) = group
            && self.partition(|p| p.committed.is_none())?
        {
            cluster.with_leader(Role::Consume, place, |live| self.take_over(live, group)).await?;
        }
        if self.next.offset < 0 {
            let start = self.shared.starts.of(place);
            self.next = at(cluster.offset(place, start).await?);
            self.partition(|p| {
                p.move_to(self.next, start == Start::Earliest);
                p.acks = Acks::starting_at(self.next.offset);
            })?;
            // After a crash, the next member would choose a later start and skip messages.
            if options.start != Start::Earliest && self.state()?.auto_commit {
                self.try_commit(self.next.offset).await?;
            }
        }
        self.backlog.until(|bytes| *bytes < options.fetch_bytes as usize).await;
        let read = move |live| async move {
            if options.push { self.subscribe(live).await } else { self.fetch(live).await }
        };
        cluster.with_leader(Role::Consume, place, read).await
    }

    /// Learns how far the group has come, which ends the right of the former owner.
    async fn take_over(&mut self, live: Arc<Connection>, group: &str) -> Result<()> {
        let ((topic_id, partition), owner_epoch) =
            (self.place.key(), self.partition(|p| p.owner_epoch)?);
        let items =
            vec![FetchOffsetsItem { topic_id, partition, owner_epoch, ..Default::default() }];
        let request = FetchOffsetsRequest { group: group.into(), items, ..Default::default() };
        let [found] = exactly(live.ask(&request).await?.items)?;
        match found.error.code {
            Code::STALE_EPOCH => std::future::pending().await, // the next assignment takes it away
            Code::OFFSET_OUT_OF_RANGE => {}
            _ => check(&found.error)?,
        }
        if self.next.offset < 0 {
            self.next = Position { offset: found.committed, epoch: found.last_epoch };
        }
        // The broker responds once a transaction with an unknown outcome has ended.
        if let Some(staged) = self.partition(|p| p.acks.in_doubt)? {
            self.next = at(self.next.offset.max(staged.min(found.committed)));
        }
        self.partition(|p| {
            p.committed = Some(found.committed);
            p.acks = Acks::starting_at(self.next.offset);
            p.move_to(self.next, false);
        })
    }

    /// Fetches once. If the partition has then caught up, it waits in the subscription.
    async fn fetch(&mut self, live: Arc<Connection>) -> Result<()> {
        let (room, subscribes) = (&self.shared.room, live.supports("many-subscriptions"));
        let reserved = room.reserve(subscribes).await;
        let wait = match subscribes {
            true => Duration::ZERO,
            false if room.is_full() => FETCH_WAIT_SHARED,
            false => FETCH_WAIT,
        };
        let (topic_id, partition) = self.place.key();
        let request = FetchRequest {
            topic_id,
            partition,
            leader_epoch: -1,
            offset: self.next.offset,
            last_epoch: self.next.epoch,
            min_bytes: 1,
            max_wait_ms: millis(wait),
            max_bytes: self.shared.options.fetch_bytes,
            ..Default::default()
        };
        let frames = live.long_poll(&request, wait).all_frames().await?;
        let bytes = frames.iter().map(|frame| frame.batches.len()).sum();
        let (end, kept) = (frames.last().map_or(0, |f| f.high_watermark), reserved.keep(bytes));
        self.accept(frames.into_iter().map(|frame| frame.batches), Box::new(kept))?;
        if subscribes && (bytes == 0 || self.next.offset >= end) {
            return self.wait_for_pushes(live).await;
        }
        self.backoff.reset();
        Ok(())
    }

    /// Accepts pushes until one does not fit. That one is dropped, and fetched later.
    async fn wait_for_pushes(&mut self, live: Arc<Connection>) -> Result<()> {
        let Shared { room, options, .. } = self.shared;
        let mut following = self.follow(live)?;
        loop {
            let (data, _credit) = following.next().await?;
            self.backoff.reset();
            if data.is_empty() {
                continue;
            }
            let wanted = *self.backlog.lock() < options.fetch_bytes as usize;
            let Some(kept) = room.admit(data.len()).filter(|_| wanted) else { return Ok(()) };
            self.accept([data], Box::new(kept))?;
        }
    }

    fn follow(&self, live: Arc<Connection>) -> Result<Following> {
        let (Shared { cluster, options, .. }, node) = (self.shared, live.hello().node_id);
        let subscriptions = &mut self.state()?.subscriptions;
        if !subscriptions.get(&node).is_some_and(Delivering::is_open) {
            subscriptions.insert(node, Delivering::open(cluster, live, options));
        }
        Ok(subscriptions[&node].follow(self.place, self.next))
    }

    /// Reads in push mode, where a push keeps its credit until the application has received it.
    async fn subscribe(&mut self, live: Arc<Connection>) -> Result<()> {
        // A new connection brings new credit, which must not come on top of what waits here.
        self.backlog.until(|bytes| *bytes == 0).await;
        let mut following = self.follow(live)?;
        loop {
            let (data, credit) = following.next().await?;
            self.accept([data], Box::new(credit))?;
        }
    }

    fn accept(
        &mut self,
        frames: impl IntoIterator<Item = Bytes>,
        room: Box<dyn Send>,
    ) -> Result<()> {
        let (mut batches, mut bytes) = (VecDeque::with_capacity(1), 0);
        for data in frames {
            bytes += data.len();
            batches.extend(Batch::split(data)?.into_iter().filter(|b| b.next > self.next.offset));
        }
        let Some(last) = batches.back() else { return Ok(()) };
        self.backoff.reset();
        (self.next, self.refetches) = (Position { offset: last.next, epoch: last.epoch }, 0);
        self.partition(|p| p.from_earliest = false)?;
        let backlogged = Some(Backlogged::new(&self.backlog, bytes));
        self.push(Chunk { batches, backlogged, _room: Some(room), ..Chunk::default() })
    }

    fn push(&self, chunk: Chunk) -> Result<()> {
        let mut state = self.state()?;
        state.ready.push_back(Chunk { partition: self.id, ..chunk });
        state.away_since.get_or_insert_with(Instant::now);
        state.notify();
        Ok(())
    }

    fn tell(&self, e: Error, goes_on_at: Option<i64>) -> Result<()> {
        let error = Some(e.about(self.place.name.clone(), goes_on_at));
        self.push(Chunk { error, ..Chunk::default() })
    }

    /// Commits an offset once, unless an earlier message is uncommitted, and returns whether it did.
    async fn try_commit(&self, offset: i64) -> Result<bool> {
        let Shared { cluster, group: Some(group), .. } = self.shared else { return Ok(false) };
        let item = self.partition(|p| {
            let clean = p.resume_offset() >= self.next.offset && !p.acks.block_commits();
            clean.then(|| p.commit_item(at(offset)))
        })?;
        let Some(item) = item else { return Ok(false) };
        let done = send_commit(cluster, group, self.place, item).await.is_ok();
        self.partition(|p| p.committed = p.committed.max(done.then_some(offset)))?;
        Ok(done)
    }

    /// Fails when reading does not go on.
    async fn recover(&mut self, e: &Error) -> Result<()> {
        let Shared { cluster, options, .. } = self.shared;
        let again = if e.topic_gone() {
            let topic = retry(Duration::MAX, || cluster.topic(&self.place.name.topic)).await?;
            topic.places().contains(self.place)
        } else if e.kind() == ErrorKind::Unreadable {
            self.refetches += 1;
            self.refetches <= REFETCHES_MAX
        } else {
            e.retriable() || (e.code() == Code::TOO_MANY_SUBSCRIPTIONS && !options.push)
        };
        let from_earliest = self.partition(|p| p.from_earliest)?;
        let (offset, told) = match e.details() {
            _ if again => return Ok(()),
            Some(Failure { offsets: Some(kept), .. }) => match options.reset {
                _ if from_earliest => {
                    self.partition(|p| {
                        p.move_to(at(kept.earliest), true);
                        p.acks = Acks::starting_at(kept.earliest);
                    })?;
                    (kept.earliest, false)
                }
                Some(Reset::Earliest) => (kept.earliest, true),
                Some(Reset::Latest) => (kept.latest, true),
                _ => return Err(e.clone()),
            },
            Some(Failure { truncation: Some(log), .. }) => {
                self.state()?.ready.retain(|chunk| chunk.partition != self.id);
                let position = self.partition(|p| p.position.offset)?;
                (position.min(log.end_offset), position > log.end_offset)
            }
            Some(Failure { damage: Some(range), .. })
                if options.skip_damaged && range.next_offset > self.next.offset =>
            {
                (range.next_offset, true)
            }
            _ => return Err(e.clone()),
        };
        // Without a commit, a program that exits on the error would get it after every restart.
        if told && offset > self.next.offset && self.try_commit(offset).await? {
            // The application may close the consumer before it receives the error.
            log::warn!("{}", e.clone().about(self.place.name.clone(), Some(offset)));
        }
        self.next = at(offset);
        if told { self.tell(e.clone(), Some(offset)) } else { Ok(()) }
    }
}
