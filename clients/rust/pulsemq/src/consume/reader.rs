//! Handing records to the application.

use std::collections::{BTreeMap, HashMap};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use super::delivering::Delivering;
use super::fetcher;
use super::state::{Partition, PartitionId, State, at};
use crate::error::require;
use crate::net::Cluster;
use crate::waiting::Watched;
use crate::{ConsumerOptions, ErrorKind, Record, Result, TopicPartition};

const FETCHES_MAX: u32 = 64;

/// What a reader has in common with its fetchers.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    pub group: Option<String>,
    pub options: ConsumerOptions,
    pub state: Watched<State>,
    /// For answers that are asked for or wait here.
    pub room: Arc<Semaphore>,
    pub subscriptions: Mutex<HashMap<u32, Arc<Delivering>>>, // by node
}

/// The calls that a [`Consumer`](crate::Consumer) and a [`GroupConsumer`](crate::GroupConsumer)
/// have in common. A clone steers the same consumer from elsewhere.
#[derive(Clone)]
pub struct Reader(pub(super) Arc<Shared>);

impl Reader {
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        group: Option<String>,
        options: ConsumerOptions,
    ) -> Result<Self> {
        let answers = options.buffer_bytes.checked_div(options.fetch_bytes).unwrap_or(0);
        require(answers > 0, "fetch_bytes is above 0, and buffer_bytes no less")?;
        let room = Semaphore::new(answers.min(FETCHES_MAX) as usize).into();
        let (state, subscriptions) = Default::default();
        Ok(Self(Arc::new(Shared {
            cluster: cluster.clone(),
            group,
            options,
            state,
            room,
            subscriptions,
        })))
    }

    /// Waits for the next record; `None` at the end. Cancelling that loses none.
    ///
    /// After an error with a [`notice`](crate::Error::notice) other partitions go on.
    pub async fn recv(&self) -> Option<Result<Record>> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    pub(super) fn poll_recv(&self, cx: &mut Context<'_>) -> Poll<Option<Result<Record>>> {
        let budget = ready!(tokio::task::coop::poll_proceed(cx));
        let mut state = self.0.state.lock();
        state.process_at_hand();
        let before = (state.at_hand.take(), state.ready.len());
        let item = state.errors.pop_front().map(Err).or_else(|| state.take());
        if before != (state.at_hand, state.ready.len()) {
            state.notify();
        }
        state.away_since = (item.is_some() && self.0.group.is_some()).then(Instant::now);
        if item.is_none() && !state.closed {
            return state.pending(cx);
        }
        drop(state);
        budget.made_progress();
        if let Some(Ok(record)) = &item {
            self.0.cluster.received(record, self.0.group.as_deref());
        }
        Poll::Ready(item)
    }

    /// Goes on at another offset, also after the partition has stopped. Nothing that was read from
    /// the old place is returned after it. What a group has committed does not go back.
    pub fn seek(&self, topic: &str, partition: u32, offset: i64) -> Result<()> {
        require(offset >= 0, "an offset is not negative")?;
        // It may have stopped at a namesake.
        let known = self.0.cluster.known(topic).filter(|_| self.0.group.is_none());
        self.restart(topic, partition, |p| {
            p.place.topic_id = known.map_or(p.place.topic_id, |topic| topic.id);
            p.move_to(at(offset), false);
            true
        })
    }

    /// Returns nothing of a partition until it is resumed. What was read ahead is dropped.
    pub fn pause(&self, topic: &str, partition: u32) -> Result<()> {
        self.restart(topic, partition, |p| !std::mem::replace(&mut p.paused, true))
    }

    /// Goes on where the partition was paused.
    pub fn resume(&self, topic: &str, partition: u32) -> Result<()> {
        self.restart(topic, partition, |p| std::mem::replace(&mut p.paused, false))
    }

    /// Gives the offset of the next record of each partition; -1 while that is not known.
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
        let Some((&id, p)) = state.partitions.iter_mut().find(|(_, p)| p.place.name == name) else {
            let text = format!("topic {topic:?} partition {partition} is not read here");
            return Err(ErrorKind::Invalid.because(text));
        };
        if changed(p) {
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

    pub(super) async fn stop(&self) {
        self.0.state.update(State::close);
        self.0.subscriptions.lock().await.clear();
    }
}

/// Makes a consumer with the field `reader` a stream with the calls of that.
macro_rules! reads {
    ($consumer:ty) => {
        impl std::ops::Deref for $consumer {
            type Target = Reader;

            fn deref(&self) -> &Reader {
                &self.reader
            }
        }

        impl futures_core::Stream for $consumer {
            type Item = Result<$crate::Record>;

            fn poll_next(
                self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
            ) -> std::task::Poll<Option<Self::Item>> {
                self.reader.poll_recv(cx)
            }
        }
    };
}
pub(super) use reads;
