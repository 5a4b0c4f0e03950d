//! All that is leased to a queue consumer, and how much more brokers may lease.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::leasing::Leasing;
use super::pace::Pace;
use super::settler::Settler;
use crate::protocol::{LeaseRequest, LeasedPush, SettledRange, Settlement};
use crate::records::Batch;
use crate::waiting::{Task, millis};
use crate::{Code, Error, QueueOptions, Record, Result};

pub const TICK: Duration = Duration::from_millis(25);

/// Without a subscription, only a rejected extension shows that a leader has moved. The new leader
/// waits one second for it before it redelivers the job.
const EXTEND_UNSUBSCRIBED: Duration = Duration::from_millis(200);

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

pub struct Lease {
    offset: i64,
    pub attempt: u32,
    pub last: bool,
    pub length: Duration,
    arrived: Instant,
    pub renewed: Instant,
    pub begun: Option<Instant>,
    pub in_handler: bool,
    extension: Option<oneshot::Receiver<Result<()>>>,
}

impl Lease {
    pub fn extend(&mut self, settler: &Arc<Settler>) {
        let extension = range(self.offset, self.attempt, Settlement::EXTEND);
        self.extension =
            Some(settler.add(SettledRange { delay_ms: millis(self.length), ..extension }));
        self.renewed = Instant::now();
    }

    /// Takes the answer to its extension, if that has come, and says whether it is lost.
    fn found_lost(&mut self) -> bool {
        let Some(Ok(answer)) = self.extension.as_mut().map(|e| e.try_recv()) else { return false };
        self.extension = None;
        answer.is_err_and(|e| e.code() == Code::LEASE_LOST)
    }
}

type Ready = BTreeMap<LeaseId, Record>;

/// One partition under one membership. Once stopped it lives on until all is settled.
pub struct Partition {
    pub settler: Arc<Settler>,
    pub owner_epoch: i64,
    pub held: BTreeMap<LeaseId, Lease>,
    pub subscription: Option<Arc<Leasing>>, // the last one that it was added to
    pub attached: bool, // it is there, and has taken up what an earlier connection left
    pub task: Option<Task>, // until it is stopped
}

impl Partition {
    fn busy(&self) -> bool {
        !self.held.is_empty() || self.settler.state.lock().busy
    }

    /// Releases what is chosen of that which the application has not been given.
    fn give_back(&mut self, ready: &mut Ready, chosen: impl Fn(&LeaseId, &Lease) -> bool) {
        self.held.retain(|id, lease| {
            let released = chosen(id, lease) && ready.remove(id).is_some();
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
    pub ready: Ready,
    pub errors: VecDeque<Error>,
    pub last_id: u64,
    pub closed: bool,
    pub pace: Pace,
}

impl Leases {
    pub fn lease(&mut self, id: LeaseId) -> Option<&mut Lease> {
        self.partitions.get_mut(&id.partition)?.held.get_mut(&id)
    }

    pub fn receive(&mut self, partition: u64, settler: &Arc<Settler>, push: &LeasedPush) {
        let mut records = HashMap::new();
        let unpacked = Batch::split(push.batches.clone()).and_then(|batches| {
            for batch in batches {
                records
                    .extend(batch.records(&settler.place.name)?.into_iter().map(|r| (r.offset, r)));
            }
            Ok(())
        });
        // What is absent was taken out by compaction. What cannot be read ends as a dead letter.
        let unpacked = unpacked
            .inspect_err(|e| log::warn!("{e}; group {:?} cannot read a job", settler.group));
        let absent = if unpacked.is_ok() { Settlement::ACK } else { Settlement::NACK };
        let mut active = self.partitions.get_mut(&partition).filter(|p| p.task.is_some());
        let (length, renewed) = (Duration::from_millis(push.timeout_ms.into()), Instant::now());
        for leased in &push.leases {
            let (attempt, last) = (leased.attempt, leased.last);
            for offset in leased.base_offset..leased.next_offset {
                match (&mut active, records.remove(&offset)) {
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
                                renewed,
                                begun,
                                in_handler: false,
                                extension,
                            },
                        );
                        self.ready.insert(id, record);
                    }
                }
            }
        }
    }

    pub fn handled(&mut self, options: &QueueOptions, id: LeaseId, bytes: usize) {
        if let Some(p) = self.partitions.get_mut(&id.partition)
            && let Some(lease) = p.held.remove(&id)
        {
            self.pace.finished(options.concurrency, bytes, lease.arrived, Instant::now());
        }
    }

    pub fn wanted(&self, options: &QueueOptions) -> usize {
        let adaptive = options.concurrency as usize + self.pace.prefetch(options.concurrency);
        options.prefetch.map_or(adaptive, |fixed| fixed as usize)
    }

    /// Returns when the oldest job that has not started arrived.
    fn oldest_arrival(&mut self) -> Option<Instant> {
        let id = *self.ready.keys().next()?;
        Some(self.lease(id)?.arrived)
    }

    pub fn grant(&mut self, options: &QueueOptions) {
        let wanted = self.wanted(options);
        let waited = self.oldest_arrival().map_or(Duration::ZERO, |at| at.elapsed());
        let mut by_node: BTreeMap<u32, Vec<&mut Partition>> = BTreeMap::new();
        for p in self.partitions.values_mut().filter(|p| p.task.is_some()) {
            if let Some(subscription) = &p.subscription {
                by_node.entry(subscription.live.hello().node_id).or_default().push(p);
            }
        }
        for its in by_node.into_values() {
            let held: usize = its.iter().map(|p| p.held.len()).sum();
            if held > wanted && self.pace.hoarding(options.concurrency, held - wanted, waited) {
                // It has become slow, and others may be idle.
                let mut waiting: Vec<LeaseId> = self.ready.keys().copied().collect();
                waiting.retain(|id| its.iter().any(|p| p.held.contains_key(id)));
                let newest = &waiting[waiting.len().saturating_sub(held - wanted)..];
                for p in its {
                    p.give_back(&mut self.ready, |id, _| newest.binary_search(id).is_ok());
                }
            } else if its.iter().all(|p| p.attached || !p.busy())
                && let Some(subscription) =
                    its.iter().find(|p| p.attached).and_then(|p| p.subscription.as_ref())
            {
                // Credit goes in portions while there is something to do.
                let least = if self.ready.is_empty() { 1 } else { wanted.div_ceil(4) };
                subscription.grant(wanted.saturating_sub(held) as u32, least as u32);
            }
        }
    }

    /// Sees to the leases of which half has passed.
    pub fn tick(&mut self, options: &QueueOptions) {
        let now = Instant::now();
        let due = |lease: &Lease| now - lease.renewed > lease.length / 2;
        self.partitions.retain(|_, p| p.task.is_some() || p.busy());
        for p in self.partitions.values_mut() {
            p.give_back(&mut self.ready, |_, lease| due(lease));
            let probing = p.task.is_none() && p.settler.cluster.nodes().len() > 1;
            p.held.retain(|id, lease| {
                if lease.found_lost()
                    || lease.begun.is_some_and(|at| now - at > options.handle_timeout)
                {
                    self.ready.remove(id);
                    return false;
                }
                let extend = due(lease) || (probing && now - lease.renewed >= EXTEND_UNSUBSCRIBED);
                if extend && lease.extension.is_none() && (p.attached || p.task.is_none()) {
                    lease.extend(&p.settler);
                }
                true
            });
        }
        if let Some(arrived) = self.oldest_arrival() {
            self.pace.waiting(arrived, now);
        }
        self.grant(options);
    }

    pub fn stop(&mut self, mut chosen: impl FnMut(&Partition) -> bool) {
        for p in self.partitions.values_mut().filter(|p| p.task.is_some() && chosen(p)) {
            p.task = None;
            if let Some(s) = &p.subscription {
                // Before that is done, what is released would be leased to this member again.
                let request = LeaseRequest { remove: p.settler.place.as_list(), ..s.request() };
                p.settler.state.lock().after = Some(s.live.ask(&request));
            }
            p.give_back(&mut self.ready, |_, _| true);
        }
    }
}
