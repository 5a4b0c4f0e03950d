//! All that is leased to a queue consumer, and how much more brokers may lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::leasing::Leasing;
use super::pace::Pace;
use super::settler::Settler;
use crate::net::Place;
use crate::protocol::{LeaseRequest, LeasedPush, SettledRange, Settlement};
use crate::records::Batch;
use crate::waiting::{Task, millis};
use crate::{Code, Error, QueueOptions, Record, Result};

pub const TICK: Duration = Duration::from_millis(25);

/// Without a subscription, only a rejected extension shows that a leader has moved. The new leader
/// waits one second for it before it redelivers the job.
const EXTEND_UNSUBSCRIBED: Duration = Duration::from_millis(200);

/// The shortest lease that the broker accepts.
pub const LEASE_MIN: Duration = Duration::from_millis(100);

/// They sort in the order of their arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseId {
    serial: u64,
    pub partition: u64,
}

pub fn range(offset: i64, attempt: u32, outcome: Settlement) -> SettledRange {
    SettledRange {
        base_offset: offset,
        next_offset: offset + 1,
        attempt,
        outcome,
        ..Default::default()
    }
}

pub fn warn_of_lost_leases(settler: &Settler, count: usize, cause: &str) {
    if count > 0 {
        let Settler { group, place: Place { name, .. }, .. } = settler;
        log::warn!(
            "a running job has lost its lease, and may run again: {cause} (group {group:?}, topic \
             {:?} partition {}, count: {count})",
            name.topic,
            name.partition
        );
    }
}

pub struct Lease {
    offset: i64,
    pub attempt: u32,
    pub last: bool,
    pub length: Duration,
    arrived: Instant,
    pub renewed: Instant,
    pub expires: Instant, // unless the broker confirms an extension
    pub begun: Option<Instant>,
    pub in_handler: bool,
    /// The broker holds the job for a transaction, so the end of the lease is expected.
    pub in_transaction: bool,
    /// Dropping this with the lease wakes the calls of `QueueMessage::lost`.
    pub alive: Option<watch::Sender<()>>,
    extension: Option<oneshot::Receiver<Result<()>>>,
}

impl Lease {
    /// Renews or reclaims the lease. An overdue job gets only the rest of its last lease, because
    /// repeated reconnects would otherwise keep a hung job forever.
    pub fn extend(&mut self, settler: &Arc<Settler>, options: &QueueOptions) {
        let now = Instant::now();
        if self.is_overdue(options, now) {
            self.length = self.renewed + self.length - now;
        }
        let delay_ms = millis(self.length.max(LEASE_MIN));
        let extension = range(self.offset, self.attempt, Settlement::EXTEND);
        self.extension = Some(settler.add(SettledRange { delay_ms, ..extension }));
        self.renewed = now;
    }

    /// Returns whether the job has exceeded the handle timeout, so that this lease is its last.
    fn is_overdue(&self, options: &QueueOptions, now: Instant) -> bool {
        self.begun.is_some_and(|at| now - at > options.handle_timeout)
    }

    /// Takes the answer to its extension, if that has come, and says whether it is lost.
    fn found_lost(&mut self) -> bool {
        let Some(Ok(answer)) = self.extension.as_mut().map(|e| e.try_recv()) else { return false };
        self.extension = None;
        if answer.is_ok() {
            self.expires = self.renewed + self.length;
        }
        answer.is_err_and(|e| e.code() == Code::LEASE_LOST)
    }
}

/// One partition under one membership. Once stopped it lives on until all is settled.
pub struct Partition {
    pub settler: Arc<Settler>,
    pub owner_epoch: i64,
    pub held: BTreeMap<LeaseId, Lease>,
    pub subscription: Option<Arc<Leasing>>, // the last one that it was added to
    pub attached: bool, // it is there, and has taken up what an earlier connection left
    pub denied: bool,   // a temporary error keeps it detached, but its running jobs are extended
    pub task: Option<Task>, // until it is stopped
}

impl Partition {
    /// Returns the node that the partition last leased from, unless it is stopped.
    fn node(&self) -> Option<u32> {
        self.task.as_ref().and(self.subscription.as_ref()).map(|s| s.live.hello().node_id)
    }

    fn busy(&self) -> bool {
        !self.held.is_empty() || self.settler.state.lock().busy()
    }

    /// Releases the chosen jobs that have not started. Call `Leases::prune_ready` afterward.
    fn give_back(&mut self, chosen: impl Fn(&LeaseId, &Lease) -> bool) {
        self.held.retain(|id, lease| {
            let released = lease.begun.is_none() && chosen(id, lease);
            if released {
                self.settler.add(range(lease.offset, lease.attempt, Settlement::RELEASE));
            }
            !released
        });
    }
}

#[derive(Default)]
pub struct Leases {
    pub partitions: BTreeMap<u64, Partition>,
    /// The partitions that are stopped or may be busy. Ticks and grants visit only these.
    pub active: BTreeSet<u64>,
    /// The attached partitions of each node, except those that are stopped.
    pub attached: BTreeMap<u32, BTreeSet<u64>>,
    /// The jobs that have not started, oldest first. Each has a lease.
    pub ready: VecDeque<(LeaseId, Record)>,
    /// The offset after the highest one that each partition has delivered, by topic ID and number.
    pub received_ends: BTreeMap<([u8; 16], u32), i64>,
    /// The jobs whose handlers have outlasted the handle timeout and their lease, and still run.
    pub overdue: BTreeSet<LeaseId>,
    /// The jobs whose handlers have returned, and that wait for their sends. They need no slot.
    pub sending: BTreeSet<LeaseId>,
    /// When the explicit extensions of unsettled jobs end. This outlives a lease's entry in `held`.
    pub last_lease_ends: BTreeMap<LeaseId, Instant>,
    pub errors: VecDeque<Error>,
    pub last_id: u64,
    pub closed: bool,
    /// A poll has found no job, and none has arrived since.
    pub polling: bool,
    pub session_ends: Option<Instant>,
    pub pace: Pace,
    pub finished_since_wakeup: usize,
}

impl Leases {
    pub fn lease(&mut self, id: LeaseId) -> Option<&mut Lease> {
        self.partitions.get_mut(&id.partition)?.held.get_mut(&id)
    }

    /// Returns how long a job's lease lasts if it is not extended again.
    pub fn lease_left(&mut self, id: LeaseId) -> Duration {
        let held = self.lease(id).map(|lease| lease.renewed + lease.length);
        let end = held.or_else(|| self.last_lease_ends.get(&id).copied());
        end.map_or(Duration::ZERO, |end| end - Instant::now())
    }

    /// Attaches or detaches a partition. Returns whether it was attached, or `None` if it is stopped.
    pub fn set_attached(&mut self, id: u64, attached: bool) -> Option<bool> {
        let p = self.partitions.get_mut(&id).filter(|p| p.task.is_some())?;
        p.denied = false;
        if let Some(node) = p.node() {
            let ids = self.attached.entry(node).or_default();
            _ = if attached { ids.insert(id) } else { ids.remove(&id) };
        }
        Some(std::mem::replace(&mut p.attached, attached))
    }

    /// Releases the waiting jobs of a partition that a temporary error has detached.
    pub fn deny(&mut self, id: u64) {
        if let Some(p) = self.partitions.get_mut(&id) {
            p.denied = true;
            p.give_back(|_, _| true);
            Self::prune_ready(&mut self.ready, &self.partitions);
        }
    }

    pub fn receive(
        &mut self,
        source: &Leasing,
        partition: u64,
        settler: &Arc<Settler>,
        push: &LeasedPush,
    ) {
        self.active.insert(partition);
        if let Some(newest) = push.leases.last() {
            let end = self.received_ends.entry(settler.place.key()).or_default();
            self.polling = false;
            *end = newest.next_offset.max(*end);
        }
        let mut records = Vec::new();
        let unpacked = Batch::split(push.batches.clone()).and_then(|batches| {
            for batch in batches {
                records.extend(
                    batch.records(&settler.place.name)?.into_iter().map(|r| (r.offset, Some(r))),
                );
            }
            Ok(())
        });
        records.sort_unstable_by_key(|(offset, _)| *offset);
        let mut take = |offset| {
            let index = records.binary_search_by_key(&offset, |(offset, _)| *offset).ok()?;
            records[index].1.take()
        };
        // What is absent was taken out by compaction. What cannot be read ends as a dead letter.
        let unpacked = unpacked
            .inspect_err(|e| log::warn!("{e}; group {:?} cannot read a job", settler.group));
        let absent = if unpacked.is_ok() { Settlement::ACK } else { Settlement::NACK };
        // If the partition has a new subscription, its leader was told that these never arrived.
        let mut active = self.partitions.get_mut(&partition).filter(|p| {
            p.task.is_some() && p.subscription.as_deref().is_some_and(|s| std::ptr::eq(s, source))
        });
        let (length, renewed) = (Duration::from_millis(push.timeout_ms.into()), Instant::now());
        for leased in &push.leases {
            let (attempt, last) = (leased.attempt, leased.last);
            for offset in leased.base_offset..leased.next_offset {
                match (&mut active, take(offset)) {
                    (None, _) => _ = settler.add(range(offset, attempt, Settlement::RELEASE)),
                    (_, None) => _ = settler.add(range(offset, attempt, absent)),
                    (Some(p), Some(record)) => {
                        self.last_id += 1;
                        let id = LeaseId { serial: self.last_id, partition };
                        let (begun, extension) = (None, None);
                        p.held.insert(
                            id,
                            Lease {
                                offset,
                                attempt,
                                last,
                                length,
                                arrived: renewed,
                                expires: renewed + length,
                                renewed,
                                begun,
                                in_handler: false,
                                in_transaction: false,
                                alive: None,
                                extension,
                            },
                        );
                        self.ready.push_back((id, record));
                    }
                }
            }
        }
    }

    pub fn handled(&mut self, options: &QueueOptions, id: LeaseId, bytes: usize) {
        self.overdue.remove(&id);
        self.sending.remove(&id);
        self.last_lease_ends.remove(&id);
        if let Some(p) = self.partitions.get_mut(&id.partition)
            && let Some(lease) = p.held.remove(&id)
        {
            self.pace.finished(options.concurrency, bytes, lease.arrived, Instant::now());
        }
    }

    /// Counts a finished job, and returns whether to wake the task that grants credit. A wakeup
    /// costs more than a quick job, so a large prefetch gets only a few per portion of credit.
    pub fn grant_due(&mut self, options: &QueueOptions) -> bool {
        self.finished_since_wakeup += 1;
        let ready = self.ready.len();
        if self.finished_since_wakeup < ready / 8 {
            return false;
        }
        self.finished_since_wakeup = 0;
        ready <= self.wanted(options) / 2
    }

    /// Returns how many jobs the worker can hold without making one wait for a handler.
    fn slots(&self, options: &QueueOptions) -> usize {
        options.concurrency as usize + self.sending.len()
    }

    fn wanted(&self, options: &QueueOptions) -> usize {
        let adaptive = self.slots(options) + self.pace.prefetch(options.concurrency);
        let usual = options.prefetch.map_or(adaptive, |fixed| fixed as usize);
        match self.overdue.len() {
            0 => usual,
            overdue if overdue >= options.concurrency as usize && !self.polling => 0,
            overdue => usual.saturating_sub(overdue).max(1),
        }
    }

    /// Returns when the oldest job that has not started arrived.
    fn oldest_arrival(&mut self) -> Option<Instant> {
        let id = self.ready.front()?.0;
        Some(self.lease(id)?.arrived)
    }

    /// Removes the ready jobs whose leases are gone.
    fn prune_ready(ready: &mut VecDeque<(LeaseId, Record)>, partitions: &BTreeMap<u64, Partition>) {
        ready.retain(|(id, _)| {
            partitions.get(&id.partition).is_some_and(|p| p.held.contains_key(id))
        });
    }

    pub fn grant(&mut self, options: &QueueOptions) {
        let wanted = self.wanted(options);
        let waited = self.oldest_arrival().map_or(Duration::ZERO, |at| at.elapsed());
        self.active.retain(|id| {
            let Some(p) = self.partitions.get(id) else { return false };
            let active = p.task.is_none() || p.busy();
            if let Some((node, took)) = p.node().zip(p.settler.state.lock().decline_took.take()) {
                self.pace.confirmed(node, took);
            }
            active
        });
        let concurrency = self.slots(options);
        let mut shared_room = None;
        let slow = self.pace.prefetch(options.concurrency) == 0;
        if wanted <= concurrency && slow && self.leases_from_several_brokers() {
            let held: usize = self.active.iter().map(|id| self.partitions[id].held.len()).sum();
            // A full worker that still polls wants more jobs than its concurrency.
            if held < concurrency {
                shared_room = Some(concurrency - held);
            } else if !self.polling {
                return self.decline(held - concurrency);
            }
        }
        for (&node, attached) in &self.attached {
            let active = self.active.iter().map(|id| &self.partitions[id]);
            let mut its = active.filter(|p| p.node() == Some(node));
            let held: usize = its.clone().map(|p| p.held.len()).sum();
            if shared_room.is_some() && !self.pace.may_grant(node, Instant::now()) {
                continue;
            }
            if held > wanted && self.pace.hoarding(options.concurrency, held - wanted, waited) {
                // It has become slow, and others may be idle.
                let mut waiting: Vec<LeaseId> = self.ready.iter().map(|(id, _)| *id).collect();
                waiting.retain(|id| self.partitions[&id.partition].node() == Some(node));
                let newest = &waiting[waiting.len().saturating_sub(held - wanted)..];
                for id in &self.active {
                    self.partitions.entry(*id).and_modify(|p| {
                        p.give_back(|id, _| newest.binary_search(id).is_ok());
                    });
                }
                Self::prune_ready(&mut self.ready, &self.partitions);
            } else if its.all(|p| p.attached || p.denied)
                && let Some(subscription) =
                    attached.first().and_then(|id| self.partitions.get(id)?.subscription.as_ref())
            {
                // Credit goes in portions while there is something to do.
                let least = if self.ready.is_empty() { 1 } else { wanted.div_ceil(4).max(1) };
                let room = wanted.saturating_sub(held).min(shared_room.unwrap_or(wanted));
                subscription.grant(room as u32, least as u32);
            }
        }
    }

    fn leases_from_several_brokers(&self) -> bool {
        self.attached.values().filter(|ids| !ids.is_empty()).count() > 1
    }

    /// Declines the newest waiting jobs, unless they are likely to start soon.
    fn decline(&mut self, surplus: usize) {
        let now = Instant::now();
        if !self.oldest_arrival().is_some_and(|at| self.pace.should_decline(at, now)) {
            return;
        }
        for (id, _) in self.ready.drain(self.ready.len().saturating_sub(surplus)..) {
            let Some(p) = self.partitions.get_mut(&id.partition) else { continue };
            if let Some(lease) = p.held.remove(&id) {
                p.settler.add(range(lease.offset, lease.attempt, Settlement::DECLINE));
            }
            if let Some(node) = p.node() {
                self.pace.declined(node, now);
            }
        }
    }

    /// Sees to the leases of which half has passed.
    pub fn tick(&mut self, options: &QueueOptions) {
        let now = Instant::now();
        let due = |lease: &Lease| now - lease.renewed > lease.length / 2;
        let mut removed = false;
        for id in &self.active {
            let Some(p) = self.partitions.get_mut(id).filter(|p| p.task.is_some() || p.busy())
            else {
                self.partitions.remove(id);
                continue;
            };
            let held = p.held.len();
            p.give_back(|_, lease| due(lease));
            // On a slow link, overlapping extensions would keep the settler from becoming idle.
            let probing = p.task.is_none() && p.held.values().all(|l| l.extension.is_none());
            let mut losses = BTreeMap::<_, usize>::new();
            p.held.retain(|id, lease| {
                // Without a subscription, the broker may be unable to report the loss.
                let unsubscribed = p.task.is_none() || !p.attached;
                let overdue = lease.is_overdue(options, now);
                let ended = overdue && now >= lease.renewed + lease.length;
                let loss = if lease.found_lost() {
                    Some("the broker returned LEASE_LOST")
                } else if ended && lease.in_handler {
                    Some("it has exceeded handle_timeout, and keeps its slot until its handler yields")
                } else if ended {
                    Some("it has exceeded handle_timeout")
                } else if unsubscribed && now > lease.expires {
                    Some("the broker did not extend it in time")
                } else {
                    None
                };
                if let Some(cause) = loss {
                    if overdue && lease.in_handler {
                        self.overdue.insert(*id);
                    }
                    if lease.begun.is_some() && !lease.in_transaction {
                        *losses.entry(cause).or_default() += 1;
                    }
                    return false;
                }
                let extend = (due(lease) && !overdue)
                    || (probing && now - lease.renewed >= EXTEND_UNSUBSCRIBED);
                if extend
                    && lease.extension.is_none()
                    && (p.attached || p.denied || p.task.is_none())
                {
                    lease.extend(&p.settler, options);
                }
                true
            });
            for (cause, count) in losses {
                warn_of_lost_leases(&p.settler, count, cause);
            }
            removed |= p.held.len() < held;
        }
        if removed {
            Self::prune_ready(&mut self.ready, &self.partitions);
        }
        if let Some(arrived) = self.oldest_arrival() {
            self.pace.waiting(arrived, now);
        }
        self.grant(options);
    }

    pub fn stop(&mut self, mut chosen: impl FnMut(&Partition) -> bool) {
        for (id, p) in self.partitions.iter_mut().filter(|(_, p)| p.task.is_some() && chosen(p)) {
            self.active.insert(*id);
            self.attached.values_mut().for_each(|ids| _ = ids.remove(id));
            p.task = None;
            if let Some(s) = &p.subscription {
                // Before that is done, what is released would be leased to this member again.
                let request = LeaseRequest { remove: p.settler.place.as_list(), ..s.request() };
                p.settler.stop(s.live.ask(&request));
            }
            p.give_back(|_, _| true);
        }
        Self::prune_ready(&mut self.ready, &self.partitions);
    }
}
