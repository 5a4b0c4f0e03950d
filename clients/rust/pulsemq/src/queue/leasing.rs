//! Subscribing to leases, and again after each connection.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Weak};

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::consumer::Shared;
use super::leases::Partition;
use super::settler::Settler;
use crate::error::check;
use crate::member::Owner;
use crate::net::{Connection, Role};
use crate::outage::Outage;
use crate::protocol::{LeasePartition, LeaseRequest, LeaseResponse, LeasedPush};
use crate::waiting::{Backoff, Watched, millis};
use crate::{Code, Error, ErrorKind, Result};

/// After these the next assignment, heartbeat or attempt tells what has become of the partition.
const WAITED_OUT: [Code; 3] = [Code::STALE_EPOCH, Code::UNKNOWN_GROUP, Code::OFFSET_OUT_OF_RANGE];

struct Route {
    partition: u64,
    settler: Arc<Settler>,
    end: Option<oneshot::Sender<Error>>,
}

#[derive(Default)]
struct State {
    credit: u32, // granted and not used yet
    closed: bool,
    routes: HashMap<([u8; 16], u32), Route>,
}

/// The subscription of one membership with one broker. It ends with the last of its partitions.
pub struct Leasing {
    pub live: Arc<Connection>,
    id: u64,
    queue: Weak<Shared>,
    state: Watched<State>,
}

impl Leasing {
    async fn find(
        queue: &Arc<Shared>,
        live: Arc<Connection>,
        member_id: &str,
    ) -> Result<Arc<Self>> {
        let (mut all, key) =
            (queue.subscriptions.lock().await, (live.hello().node_id, member_id.into()));
        all.retain(|_, known| known.upgrade().is_some_and(|known| known.is_open()));
        if let Some(found) = all.get(&key).and_then(Weak::upgrade) {
            return Ok(found);
        }
        let (group, member_id) = (queue.group.clone(), member_id.into());
        let opened = live.ask(&LeaseRequest { group, member_id, ..Default::default() });
        let (queue, state) = (Arc::downgrade(queue), Watched::default());
        let made = Arc::new(Self { live, id: opened.id, queue: queue.clone(), state });
        let weak = Arc::downgrade(&made);
        all.insert(key, weak.clone());
        made.live.listen(made.id, move |push| {
            weak.upgrade().zip(queue.upgrade()).map_or(Ok(()), |(s, queue)| s.receive(&queue, push))
        });
        opened.await.map(|_| made)
    }

    fn is_open(&self) -> bool {
        self.live.is_open() && !self.state.lock().closed
    }

    /// Moves the partitions to a new subscription if the broker no longer knows this one.
    fn replace_if_unknown(&self, e: &Error) {
        if e.code() == Code::UNKNOWN_SUBSCRIPTION {
            self.close(false);
            for end in self.state.lock().routes.values_mut().filter_map(|route| route.end.take()) {
                _ = end.send(ErrorKind::Disconnected.because(e));
            }
        }
    }

    pub fn request(&self) -> LeaseRequest {
        LeaseRequest { subscription: self.id, ..Default::default() }
    }

    /// Lets the broker lease so many more than are here, if that adds `least` to its credit.
    pub fn grant(self: &Arc<Self>, room: u32, least: u32) {
        let mut state = self.state.lock();
        let credit_records = room.saturating_sub(state.credit);
        if credit_records < least {
            return;
        }
        state.credit = room;
        let request = LeaseRequest { credit_records, ..self.request() };
        let (answer, this, sent) = (self.live.ask(&request), self.clone(), Instant::now());
        tokio::spawn(async move {
            let answer = answer.await;
            let Some(queue) = this.queue.upgrade() else { return };
            if let Err(e) = answer {
                return Box::pin(this.grant_again(&queue, request, e)).await;
            }
            queue.leases.lock().pace.responded(this.live.hello().node_id, sent, Instant::now());
        });
    }

    /// Repeats a rejected grant for as long as the subscription is in use.
    async fn grant_again(self: Arc<Self>, queue: &Shared, request: LeaseRequest, mut e: Error) {
        let mut outage = Outage::new(format!("requesting jobs for group {:?}", queue.group));
        let (mut backoff, weak) = (Backoff::RECONNECT, Arc::downgrade(&self));
        drop(self);
        loop {
            backoff.wait(&e).await;
            let this = weak.upgrade().inspect(|this| this.replace_if_unknown(&e));
            let Some(this) = this.filter(|this| this.is_open()) else { return };
            outage.retrying(&queue.cluster, &e, &backoff);
            match this.live.ask(&request).await {
                Ok(_) => return outage.end(),
                Err(next) => e = next,
            }
        }
    }

    /// Closes the subscription and returns the broker's response, unless it is already closed.
    pub fn close(
        &self,
        release: bool,
    ) -> Option<impl Future<Output = Result<LeaseResponse>> + use<>> {
        if std::mem::replace(&mut self.state.lock().closed, true) {
            return None;
        }
        self.live.stop_listening(self.id);
        Some(self.live.ask(&LeaseRequest { close: true, release, ..self.request() }))
    }

    fn receive(&self, queue: &Shared, push: LeasedPush) -> Result<()> {
        // Both at once: credit turns into leases without a moment in which more would be granted.
        let (mut leases, mut state) = (queue.leases.lock(), self.state.lock());
        for leased in &push.leases {
            let left = u64::from(state.credit)
                .checked_sub(leased.next_offset.abs_diff(leased.base_offset));
            state.credit = left
                .ok_or_else(|| ErrorKind::Unreadable.because("the broker leased too many jobs"))?
                as u32;
        }
        if let Some(route) = state.routes.get_mut(&(push.topic_id, push.partition)) {
            leases.receive(self, route.partition, &route.settler, &push);
            leases.notify();
            if leases.ready.is_empty() {
                queue.room.notify_one(); // jobs of a revoked partition have used up credit
            }
            if let Some(refusal) = push.error
                && let Some(end) = route.end.take()
            {
                _ = end.send(refusal.into());
            }
        }
        Ok(())
    }
}

impl Drop for Leasing {
    fn drop(&mut self) {
        self.close(false);
    }
}

/// The task that keeps one partition subscribed.
pub struct Subscriber {
    pub queue: Arc<Shared>,
    pub id: u64,
    /// The same partition under earlier assignments, whose jobs may still be running.
    pub earlier: Vec<u64>,
    pub settler: Arc<Settler>,
}

impl Subscriber {
    pub async fn run(self) {
        let (cluster, place) = (&self.queue.cluster, &self.settler.place);
        let (mut begun, mut backoff) = (true, Backoff::RECONNECT);
        let mut outage = Outage::of_partition("leasing from", place);
        loop {
            let attempt = async {
                let start = if begun {
                    -1
                } else {
                    cluster.offset(place, self.queue.starts.of(place)).await?
                };
                let (this, outage) = (&self, &mut outage);
                cluster
                    .with_leader(Role::Consume, place, move |live| this.lease(live, start, outage))
                    .await
            };
            let Err(e) = attempt.await;
            self.settler.state.lock().resuming = true;
            match self.queue.leases.lock().set_attached(self.id, false) {
                // A storage error follows a successful LEASE, and may last.
                Some(true) if e.code() != Code::STORAGE_ERROR => backoff.reset(),
                Some(_) => {}
                None => return,
            }
            if e.code() == Code::OFFSET_OUT_OF_RANGE && begun {
                begun = false; // the group has not begun in the partition
            } else if cluster.retries(&e) || e.topic_gone() || WAITED_OUT.contains(&e.code()) {
                cluster.warn_of_storage_error(place, &e);
                outage.retrying(cluster, &e, &backoff);
                backoff.wait(&e).await;
            } else {
                if outage.stopped(&e) {
                    self.queue.report(e.clone().about(place.name.clone(), None));
                }
                if !e.temporary() {
                    return self.queue.requests.update(|requests| requests.end = Some(e));
                }
                self.queue.leases.lock().deny(self.id);
                outage.pause().await;
            }
        }
    }

    /// Fails when the partition has been stopped: an aborted task may run on for a moment.
    /// `work` also gets the partition's `received_end`, which is read under the same lock.
    fn partition<R>(&self, work: impl FnOnce(&mut Partition, i64) -> R) -> Result<R> {
        let mut leases = self.queue.leases.lock();
        let received_end =
            leases.received_ends.get(&self.settler.place.key()).map_or(1, |end| *end);
        let active = leases.partitions.get_mut(&self.id).filter(|p| p.task.is_some());
        active
            .map(|p| work(p, received_end))
            .ok_or_else(|| ErrorKind::Closed.because("the partition was revoked"))
    }

    /// Keeps the broker from leasing the jobs of earlier assignments to this one.
    async fn reclaim_earlier_jobs(&self) {
        for id in &self.earlier {
            let settler = self.queue.leases.lock().partitions.get_mut(id).map(|p| {
                p.held.values_mut().for_each(|lease| lease.extend(&p.settler, &self.queue.options));
                p.settler.clone()
            });
            if let Some(settler) = settler {
                settler.idle().await;
            }
        }
    }

    async fn lease(
        &self,
        live: Arc<Connection>,
        start_offset: i64,
        outage: &mut Outage,
    ) -> Result<Infallible> {
        let Self { queue, settler, .. } = self;
        self.reclaim_earlier_jobs().await;
        let subscription = Leasing::find(queue, live, &settler.member_id).await?;
        let ((end, ended), (topic_id, partition)) = (oneshot::channel(), settler.place.key());
        let added = self.partition(|p, received_end| {
            let route = Route { partition: self.id, settler: settler.clone(), end: Some(end) };
            subscription.state.lock().routes.insert(settler.place.key(), route);
            p.subscription = Some(subscription.clone());
            subscription.live.ask(&LeaseRequest {
                add: vec![LeasePartition {
                    topic_id,
                    partition,
                    leader_epoch: -1,
                    owner_epoch: p.owner_epoch,
                    start_offset,
                    received_end,
                    ..Default::default()
                }],
                ack_timeout_ms: queue.options.ack_timeout.map_or(0, millis),
                workers: queue.options.concurrency,
                ..subscription.request()
            })
        })?;
        let added = added.await.inspect_err(|e| subscription.replace_if_unknown(e))?;
        added.errors.iter().try_for_each(|refusal| check(&refusal.error))?;
        self.partition(|p, _| {
            p.held.values_mut().for_each(|lease| lease.extend(settler, &queue.options))
        })?;
        settler.idle().await;
        settler.state.lock().resuming = false;
        queue.leases.lock().set_attached(self.id, true);
        outage.end();
        queue.room.notify_one();
        tokio::select! {
            Ok(e) = ended => Err(e),
            e = subscription.live.ended() => Err(e),
        }
    }
}
