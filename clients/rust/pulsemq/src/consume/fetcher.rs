//! Reading one partition ahead, by FETCH or SUBSCRIBE: "Reading" in `docs/protocol/behaviour.md`.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use super::commit::send_commit;
use super::delivering::{Credit, Delivering, Following};
use super::prefetched::{Backlog, Content};
use super::reader::Shared;
use super::room::OVERHEAD_BYTES;
use super::state::{Partition, PartitionId, Position, State, at};
use super::transaction::Acks;
use crate::error::{check, exactly};
use crate::net::{Connection, Place, Role};
use crate::outage::Outage;
use crate::protocol::{Failure, FetchOffsetsItem, FetchOffsetsRequest, FetchRequest};
use crate::records::Batch;
use crate::waiting::{Backoff, Guard, Watched};
use crate::{Code, Error, ErrorKind, Reset, Result, Start};

const REFETCHES_MAX: u32 = 3;

/// Smaller frames are copied, because each could keep a much larger read buffer alive.
const COPY_BYTES_MAX: usize = 64 << 10;

struct Fetcher<'a> {
    shared: &'a Shared,
    id: PartitionId,
    place: &'a Place,
    next: Position,
    backlog: Arc<Watched<Backlog>>,
    refetches: u32,
    backoff: Backoff,
    outage: Outage,
}

pub async fn run(
    shared: Arc<Shared>,
    id: PartitionId,
    place: Place,
    next: Position,
    backlog: Arc<Watched<Backlog>>,
) {
    let (shared, place) = (&*shared, &place);
    let (backoff, outage) = (Backoff::RETRY, Outage::of_partition("reading", place));
    _ = Fetcher { shared, id, place, next, backlog, refetches: 0, backoff, outage }.run().await;
}

impl Fetcher<'_> {
    async fn run(&mut self) -> Result<()> {
        let cluster = &self.shared.cluster;
        loop {
            let Err(e) = self.step().await else { continue };
            let recovery = self.recover(&e).await;
            self.partition(|p| p.fetching = false)?;
            match recovery.err().filter(|e| !cluster.retries(e)) {
                None => {
                    cluster.warn_of_storage_error(self.place, &e);
                    self.outage.retrying(cluster, &e, &self.backoff);
                    self.backoff.wait(&e).await;
                }
                Some(e) if e.temporary() => {
                    if self.outage.stopped(&e) {
                        self.tell(e, None)?;
                    }
                    self.outage.pause().await;
                }
                Some(e) => return self.stop(e),
            }
        }
    }

    /// Reports a permanent error. It ends a group member, unless a seek can get past it.
    fn stop(&mut self, e: Error) -> Result<()> {
        self.outage.stopped(&e);
        if self.shared.group.is_some() && !e.needs_seek() {
            self.state()?.errors.push_back(e.clone().about(self.place.name.clone(), None));
            self.shared.requests.update(|requests| requests.end = Some(e));
        } else if e.needs_new_credentials && !self.state()?.restartable {
            let mut state = self.state()?;
            state.fail(e);
            state.notify();
        } else {
            self.tell(e, None)?;
        }
        self.partition(|p| p.fetcher = None)
    }

    fn worked(&mut self) {
        self.backoff.reset();
        self.outage.end();
    }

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
        let fetch_bytes = options.fetch_bytes as usize;
        self.backlog.until(|backlog| !backlog.paused && backlog.bytes < fetch_bytes).await;
        if let Some(group) = group
            && self.partition(|p| p.committed.is_none())?
        {
            match cluster
                .with_leader(Role::Consume, place, |live| self.take_over(live, group))
                .await
            {
                Err(e) if e.code() == Code::STALE_EPOCH => {
                    // The next assignment normally takes the partition away during this pause.
                    self.outage.pause().await;
                    return Ok(());
                }
                taken => taken?,
            }
        }
        if self.next.offset < 0 {
            let start = self.shared.starts.of(place);
            self.next = at(cluster.offset(place, start).await?);
            self.partition(|p| {
                p.move_to(self.next, start == Start::Earliest);
                p.acks = Acks::starting_at(self.next.offset);
            })?;
            // After a crash, the next member would choose a later start and skip messages.
            if options.start != Start::Earliest {
                self.try_commit(self.next.offset).await?; // the periodic commit retries it
            }
        }
        let read = move |live| async move {
            if options.push { self.receive_pushes(live).await } else { self.fetch(live).await }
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
        if found.error.code != Code::OFFSET_OUT_OF_RANGE {
            check(&found.error)?;
        }
        // An offset may be only a stored start, which doesn't show that the application commits.
        if found.committed >= 0 && !self.stores_start()? {
            self.state()?.commits = true;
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
        let room = &self.shared.room;
        self.partition(|p| p.fetching = true)?;
        if room.blocks_fetches() {
            self.state()?.notify(); // a waiting poll takes space from paused partitions
        }
        let reserved = room.reserve().await;
        if self.backlog.lock().paused {
            return Ok(());
        }
        let (topic_id, partition) = self.place.key();
        let request = FetchRequest {
            topic_id,
            partition,
            leader_epoch: -1,
            offset: self.next.offset,
            last_epoch: self.next.epoch,
            min_bytes: 1,
            max_bytes: self.shared.options.fetch_bytes,
            ..Default::default()
        };
        let frames = live.ask(&request).all_frames().await?;
        let empty = frames.iter().all(|frame| frame.batches.is_empty());
        let end = frames.last().map_or(0, |frame| frame.high_watermark);
        for frame in frames {
            if !self.accept(frame.batches, None)? {
                return Ok(());
            }
        }
        drop(reserved);
        if empty || self.next.offset >= end {
            self.partition(|p| p.fetching = false)?;
            return self.receive_pushes(live).await;
        }
        self.worked();
        Ok(())
    }

    /// Accepts pushes until the partition is paused or, outside of push mode, until one doesn't fit.
    async fn receive_pushes(&mut self, live: Arc<Connection>) -> Result<()> {
        let Shared { room, options, .. } = self.shared;
        let mut following = self.follow(live)?;
        while let Some((data, credit)) = following.next().await? {
            if data.is_empty() {
                // In push mode, no fetch has shown that the partition is readable.
                if !options.push {
                    self.worked();
                }
                continue;
            }
            let Backlog { bytes, paused } = *self.backlog.lock();
            let fits =
                options.push || (bytes < options.fetch_bytes as usize && room.fits(data.len()));
            if paused || !fits {
                following.leave();
            }
            if !self.accept(data, Some(credit))? {
                break;
            }
        }
        Ok(())
    }

    fn follow(&self, live: Arc<Connection>) -> Result<Following> {
        let (Shared { cluster, options, .. }, node) = (self.shared, live.hello().node_id);
        let subscriptions = &mut self.state()?.subscriptions;
        if !subscriptions.get(&node).is_some_and(Delivering::is_open) {
            subscriptions.insert(node, Delivering::open(cluster, live, options));
        }
        Ok(subscriptions[&node].follow(self.place, self.next))
    }

    /// Buffers one frame's batches, or returns false if they must be fetched again.
    fn accept(&mut self, mut data: Bytes, credit: Option<Credit>) -> Result<bool> {
        let Shared { room, options, .. } = self.shared;
        if !options.push && room.overflows() {
            return Ok(false);
        }
        let (last_start, largest) = Batch::verify(&data)?;
        let last = Batch::take_verified(&mut data.slice(last_start..));
        let Some(last) = last.filter(|last| last.next > self.next.offset) else {
            return Ok(true);
        };
        room.note_batch(largest);
        if data.len() <= COPY_BYTES_MAX {
            data = Bytes::copy_from_slice(&data);
        }
        let space = room.take(data.len() + OVERHEAD_BYTES, credit);
        self.push(Content::Batches(data, space))?;
        (self.next, self.refetches) = (Position::after(&last), 0);
        self.worked();
        Ok(true)
    }

    fn push(&self, content: Content) -> Result<()> {
        let mut state = self.state()?;
        let p = state.touch(self.id).expect("state() checked that the partition exists");
        p.from_earliest &= matches!(content, Content::Error(_));
        p.prefetched.push(self.next, content);
        state.enqueue(self.id);
        state.away_since.get_or_insert_with(Instant::now);
        state.notify();
        Ok(())
    }

    fn tell(&self, e: Error, goes_on_at: Option<i64>) -> Result<()> {
        self.push(Content::Error(e.about(self.place.name.clone(), goes_on_at).into()))
    }

    fn stores_start(&self) -> Result<bool> {
        Ok(self.shared.stores_start(&*self.state()?))
    }

    /// Commits an offset once, unless an earlier message is unfinished, and returns whether it did.
    /// The group must be known to commit, or must store its start.
    async fn try_commit(&self, offset: i64) -> Result<bool> {
        let Shared { cluster, group: Some(group), .. } = self.shared else { return Ok(false) };
        if !(self.stores_start()? || self.state()?.commits) {
            return Ok(false);
        }
        let item = self.partition(|p| {
            let clean = p.committable().offset >= self.next.offset && !p.acks.block_commits();
            clean.then(|| p.commit_item(at(offset)))
        })?;
        let Some(item) = item else { return Ok(false) };
        let done = send_commit(cluster, group, self.place, item, false).await.is_ok();
        self.partition(|p| p.committed = p.committed.max(done.then_some(offset)))?;
        Ok(done)
    }

    /// Fails when reading does not go on.
    async fn recover(&mut self, e: &Error) -> Result<()> {
        let Shared { cluster, options, .. } = self.shared;
        let again = if e.topic_gone() {
            let topic = cluster.topic(&self.place.name.topic).await?;
            topic.places().contains(self.place)
        } else if e.kind() == ErrorKind::Unreadable {
            self.refetches += 1;
            self.refetches <= REFETCHES_MAX
        } else {
            cluster.retries(e) || (e.code() == Code::TOO_MANY_SUBSCRIPTIONS && !options.push)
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
                self.partition(|p| p.prefetched.clear())?;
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
        if told {
            self.tell(e.clone(), Some(offset))?;
        }
        self.next = at(offset);
        Ok(())
    }
}
