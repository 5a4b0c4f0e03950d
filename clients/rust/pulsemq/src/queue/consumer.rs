//! Working on messages as a member of a queue group, where each one is settled on its own.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, MissedTickBehavior, sleep_until, timeout, timeout_at};

use super::QueueMessage;
use super::leases::{Leases, Partition, TICK, warn_of_lost_leases};
use super::leasing::{Leasing, Subscriber};
use super::settler::Settler;
use crate::error::require;
use crate::lifetime::{CLOSE_TIMEOUT, Lifetime};
use crate::member::{Assignment, Member, Owner, Requests, time_to_close};
use crate::net::Cluster;
use crate::protocol::GroupKind;
use crate::starts::Starts;
use crate::waiting::{Ticket, Watched};
use crate::{Error, QueueOptions, Result};

/// What a queue consumer has in common with its tasks and messages.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    pub group: String,
    pub options: QueueOptions,
    pub starts: Starts,
    pub requests: Watched<Requests>,
    pub leases: Watched<Leases>,
    pub subscriptions: Mutex<HashMap<(u32, String), Weak<Leasing>>>, // by node and member id
    /// There may be room for more leases.
    pub room: Notify,
    /// When a close cancels the handlers that are still running.
    cancel_at: Watched<Option<Instant>>,
}

/// A worker in a queue group. It is a `Stream` of leased jobs, and the application must ack, nack,
/// reject or release each one. Jobs can be moved to other tasks. Dropping the worker closes it in
/// the background.
pub struct QueueConsumer {
    shared: Arc<Shared>,
    lifetime: Lifetime,
    ticket: Ticket, // of the stream
}

impl QueueConsumer {
    pub(crate) fn new(
        cluster: &Arc<Cluster>,
        group: &str,
        topics: &[&str],
        options: QueueOptions,
    ) -> Result<Self> {
        require(options.concurrency > 0, "concurrency must be greater than 0")?;
        let (leases, subscriptions, room) = Default::default();
        let shared = Arc::new(Shared {
            cluster: cluster.clone(),
            group: group.into(),
            starts: Starts::new(options.start),
            requests: Watched::default(),
            options,
            leases,
            subscriptions,
            room,
            cancel_at: Watched::default(),
        });
        let member = Member::start(
            cluster,
            GroupKind::QUEUE,
            group,
            topics,
            &shared.options.member,
            shared.clone(),
        )?;
        let (ending, keeper) = (shared.clone(), cluster.spawn(shared.clone().keep()));
        let orphan = shared.clone();
        let fail = move |e| {
            let mut leases = orphan.leases.lock();
            *leases = Leases { closed: true, errors: [e].into(), ..Leases::default() };
            leases.wake_all();
        };
        let needs_producers = cluster.handlers.subscribe();
        let lifetime = Lifetime::new(cluster, fail, |deadline, with_client| async move {
            let work_ends = if with_client { Instant::now() } else { deadline };
            ending.drain(work_ends, deadline, needs_producers).await;
            drop(keeper);
            member.close(deadline).await;
        });
        Ok(Self { shared, lifetime, ticket: Ticket::default() })
    }

    /// Waits for the next job, or returns `None` once the worker is closed. This method is cancel
    /// safe. To run jobs in parallel, set `concurrency` and spawn a task per job.
    pub async fn recv(&self) -> Option<Result<QueueMessage>> {
        let mut waiter = self.shared.leases.enqueue(); // every tick notifies again
        poll_fn(|cx| self.shared.poll_recv(&mut waiter.ticket, cx)).await
    }

    /// Releases the prefetched jobs, and takes no more.
    pub(super) fn stop_leasing(&self) {
        self.shared.leases.lock().closed = true;
        self.shared.lose_all(None);
    }

    /// Waits until a close has stopped waiting for the running handlers.
    pub(super) async fn abandoned(&self) {
        sleep_until(self.shared.cancel_at.wait(|at| **at).await).await;
    }

    pub(super) fn handle_timeout(&self) -> Duration {
        self.shared.options.handle_timeout
    }

    pub(super) fn concurrency(&self) -> usize {
        self.shared.options.concurrency as usize
    }

    /// Releases the prefetched jobs, waits for the running ones, and leaves the group. It waits up
    /// to 30 seconds, and then cancels the running handlers and releases their jobs without counting
    /// an attempt. An unsettled job from [`recv`](Self::recv) is released only when you drop it.
    pub async fn close(&self) {
        self.close_within(CLOSE_TIMEOUT).await;
    }

    /// Closes the worker like [`close`](Self::close), with a custom timeout.
    pub async fn close_within(&self, timeout: Duration) {
        self.lifetime.close(timeout).await;
    }
}

impl futures_core::Stream for QueueConsumer {
    type Item = Result<QueueMessage>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.shared.poll_recv(&mut this.ticket, cx)
    }
}

impl Shared {
    fn poll_recv(
        self: &Arc<Self>,
        ticket: &mut Ticket,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<QueueMessage>>> {
        let budget = ready!(tokio::task::coop::poll_proceed(cx));
        let mut leases = self.leases.lock();
        if leases.closed || !leases.errors.is_empty() {
            return Poll::Ready(leases.errors.pop_front().map(Err));
        }
        let now = Instant::now();
        if leases.session_ends.is_some_and(|end| now > end) {
            return leases.pending(ticket, cx);
        }
        let Some((id, record)) = leases.ready.pop_front() else {
            if !std::mem::replace(&mut leases.polling, true) && leases.attached.len() > 1 {
                self.room.notify_one(); // a waiting poll can end the sharing of credit
            }
            return leases.pending(ticket, cx);
        };
        let (queue, settler) = (self.clone(), leases.partitions[&id.partition].settler.clone());
        let lease = leases.lease(id).expect("every ready job has a lease");
        lease.begun = Some(now);
        let (attempt, last) = (lease.attempt, lease.last);
        leases.pace.progress_at = Some(now);
        drop(leases);
        budget.made_progress();
        let message = QueueMessage {
            record,
            attempt,
            last,
            id,
            queue,
            settler,
            settled: false.into(),
            reservation: Default::default(),
        };
        self.cluster.received(&message, Some(&self.group));
        Poll::Ready(Some(Ok(message)))
    }

    async fn keep(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.leases.update(|leases| leases.tick(&self.options)),
                () = self.room.notified() => {
                    let mut leases = self.leases.lock();
                    leases.grant(&self.options);
                    if leases.closed {
                        leases.notify(); // `drain` is waiting for the running jobs
                    }
                }
            }
        }
    }

    async fn drain(
        self: &Arc<Self>,
        work_ends: Instant,
        deadline: Instant,
        needs_producers: watch::Receiver<()>,
    ) {
        // Holding the subscriptions keeps them open until they are closed below.
        let mut subscriptions: Vec<_> = self.leases.update(|leases| {
            leases.closed = true;
            leases.partitions.values().filter_map(|p| p.subscription.clone()).collect()
        });
        subscriptions.sort_by_key(Arc::as_ptr);
        subscriptions.dedup_by_key(|s| Arc::as_ptr(s));
        self.lose_all(None);
        self.leases.lock().wake_all();
        let worked = |leases: &Leases| leases.partitions.values().all(|p| p.held.is_empty());
        _ = timeout_at(work_ends, self.leases.until(worked)).await;
        _ = timeout_at(deadline, self.leases.until(|leases| leases.sending.is_empty())).await;
        drop(needs_producers);
        let busy_settler = || {
            let leases = self.leases.lock();
            leases.partitions.values().map(|p| &p.settler).find(|s| s.state.lock().busy()).cloned()
        };
        let told = async {
            while let Some(settler) = busy_settler() {
                settler.idle().await;
            }
        };
        if timeout(time_to_close(deadline), told).await.is_err() {
            log::warn!(
                "the worker has closed before the broker confirmed its outcomes; those jobs may \
                 run again (group {:?})",
                self.group
            );
        }
        let partitions = std::mem::take(&mut self.leases.lock().partitions);
        let mut releases_running_jobs = false;
        for p in partitions.values() {
            let running = p.held.values().filter(|lease| lease.in_handler).count();
            warn_of_lost_leases(&p.settler, running, "the close has stopped waiting for it");
            releases_running_jobs |= running > 0;
        }
        // A handler can outlive its lease, as after a transaction. It then has until the deadline.
        let cancel_at = if releases_running_jobs { work_ends } else { deadline };
        self.cancel_at.update(|at| *at = Some(cancel_at));
        let mut closings = Vec::new();
        for s in &subscriptions {
            // The broker releases the jobs that are in a handler or in transit. Any other job may
            // have caused the error that is closing the worker, so its attempt must count.
            let uses = |p: &&Partition| p.subscription.as_ref().is_some_and(|o| Arc::ptr_eq(o, s));
            let mut held = partitions.values().filter(uses).flat_map(|p| p.held.values());
            closings.extend(s.close(held.all(|lease| lease.in_handler)));
        }
        let limit = Instant::now() + time_to_close(Instant::now());
        for closing in closings {
            _ = timeout_at(limit, closing).await;
        }
    }
}

impl Owner for Arc<Shared> {
    fn starts(&self) -> &Starts {
        &self.starts
    }

    fn requests(&self) -> &Watched<Requests> {
        &self.requests
    }

    fn report(&self, e: Error) {
        self.leases.update(|leases| e.add_to(&mut leases.errors));
    }

    fn renew_session(&self, ends: Instant) {
        self.leases.update(|leases| leases.session_ends = Some(ends));
    }

    async fn apply(&self, mut given: Assignment, member_id: &str) {
        let mut leases = self.leases.lock();
        if leases.closed {
            return;
        }
        leases.stop(|p| given.get(&p.settler.place) != Some(&p.owner_epoch));
        self.room.notify_one();
        for kept in leases.partitions.values().filter(|p| p.task.is_some()) {
            given.remove(&kept.settler.place);
        }
        let mut stopped = HashMap::<_, Vec<u64>>::new();
        for (id, p) in leases.partitions.iter().filter(|(_, p)| p.task.is_none()) {
            stopped.entry(p.settler.place.key()).or_default().push(*id);
        }
        for (place, owner_epoch) in given {
            leases.last_id += 1;
            let (id, earlier) = (leases.last_id, stopped.remove(&place.key()).unwrap_or_default());
            let settler = Arc::new(Settler {
                cluster: self.cluster.clone(),
                group: self.group.clone(),
                member_id: member_id.into(),
                place,
                state: Watched::default(),
            });
            let subscriber =
                Subscriber { queue: self.clone(), id, earlier, settler: settler.clone() };
            let (task, held) = (Some(self.cluster.spawn(subscriber.run())), Default::default());
            leases.partitions.insert(
                id,
                Partition {
                    settler,
                    owner_epoch,
                    held,
                    subscription: None,
                    attached: false,
                    denied: false,
                    task,
                },
            );
        }
    }

    fn lose_all(&self, failure: Option<Error>) {
        self.leases.update(|leases| {
            leases.stop(|_| true);
            leases.closed |= failure.is_some();
            leases.errors.extend(failure);
        });
    }
}
