//! Reading partitions without a group.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::JoinSet;

use super::reader::Reader;
use super::state::at;
use crate::error::require;
use crate::lifetime::{Lifetime, runtime_gone};
use crate::net::Cluster;
use crate::waiting::{Ticket, random, retry};
use crate::{ConsumerOptions, Record, Result, Start};

/// A consumer that reads all partitions of its topics, each in order. It is a `Stream` and has the
/// methods of [`Reader`].
///
/// It does not commit offsets. To resume after a restart, store the offsets with your results and
/// seek to them.
pub struct Consumer {
    reader: Reader,
    lifetime: Lifetime,
    ticket: Ticket, // of the stream
}

impl std::ops::Deref for Consumer {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}

impl futures_core::Stream for Consumer {
    type Item = Result<Record>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.reader.poll_recv(&mut this.ticket, cx)
    }
}

impl Consumer {
    pub(crate) async fn open(
        cluster: &Arc<Cluster>,
        topics: &[&str],
        options: ConsumerOptions,
        one_partition: bool, // chosen at random, for a requester's replies
    ) -> Result<Self> {
        require(!topics.is_empty(), "a consumer needs at least one topic")?;
        let (start, reader) = (options.start, Reader::new(cluster, None, options)?);
        reader.0.state.lock().restartable = one_partition;
        let topics: Vec<_> = topics.iter().map(|name| name.to_string()).collect();
        let (begun, when_begun) = tokio::sync::oneshot::channel();
        let (ending, growing) = (reader.clone(), reader.clone());
        let task = cluster.spawn(async move {
            let options = growing.0.cluster.options();
            let add = |start, fetch| add(&growing, &topics, start, one_partition, fetch);
            let added = retry(options.request_timeout, || add(start, false)).await;
            if added.is_ok() {
                // Fetch only now, so that the lookups don't share a slow link with downloads.
                let mut state = growing.0.state.lock();
                for id in state.select(|_| true) {
                    growing.start(&mut state, id);
                }
            }
            _ = begun.send(added);
            loop {
                tokio::time::sleep(options.metadata_age).await;
                // All records of a partition that a topic has gained are new. What fails here is
                // told by the partitions that are read.
                _ = add(Start::Earliest, true).await;
            }
        });
        let lifetime = Lifetime::new(cluster, reader.on_shutdown(), |_, _| async move {
            drop(task);
            ending.stop();
        });
        when_begun.await.map_err(|_| cluster.why_closed())??;
        Ok(Self { reader, lifetime, ticket: Ticket::default() })
    }

    /// Stops reading, as dropping the consumer does. A waiting `recv` returns `None`.
    pub async fn close(&self) {
        self.lifetime.close(Duration::ZERO).await;
    }
}

async fn add(
    reader: &Reader,
    topics: &[String],
    start: Start,
    one_partition: bool,
    fetch: bool,
) -> Result<()> {
    let cluster = &reader.0.cluster;
    let (known, mut lookups) = (reader.positions(), JoinSet::new());
    for name in topics {
        cluster.doubt(name);
        let topic = cluster.topic(name).await?;
        let chosen = (random() % topic.partitions.len().max(1) as u64) as u32;
        for place in topic.places() {
            let wanted = !one_partition || known.is_empty() && place.name.partition == chosen;
            if wanted && !known.contains_key(&place.name) {
                let cluster = cluster.clone();
                lookups.spawn(async move { (cluster.offset(&place, start).await, place) });
            }
        }
    }
    let mut outcome = Ok(());
    while let Some(found) = lookups.join_next().await {
        let (offset, place) = found.map_err(|_| runtime_gone())?;
        let mut state = reader.0.state.lock();
        match offset {
            Err(e) => outcome = outcome.and(Err(e)),
            Ok(_) if state.find(&place.name).is_some() => {} // the topic is listed twice
            Ok(offset) => {
                let (id, p) = state.add(place, -1);
                p.move_to(at(offset), start == Start::Earliest);
                if fetch {
                    reader.start(&mut state, id);
                }
            }
        }
    }
    outcome
}
