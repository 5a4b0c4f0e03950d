//! Acknowledging jobs in a transaction.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::JoinSet;

use super::QueueMessage;
use super::consumer::Shared;
use super::leases::{LeaseId, range};
use super::message::{REASON_BYTES_MAX, cut};
use super::settler::{RANGES_MAX, Settler};
use crate::error::{check, require};
use crate::net::{Cluster, Role};
use crate::protocol::{SettleRequest, SettledRange, Settlement, TransactionRef};
use crate::waiting::{Watched, retry};
use crate::{Code, ErrorKind, Result};

/// The state that a job shares with the transactions that acknowledge it.
#[derive(Default)]
pub struct Reservation {
    open: Option<u64>, // the ID of the open transaction
    committed: bool,
    /// The broker was asked to hold the job, so lease renewals are expected to fail.
    held: bool,
    /// The application no longer has the job, so an abort must nack it.
    dropped: bool,
    /// The application has given the job another outcome, so its transaction must abort.
    withdrawn: bool,
    /// Why the job's last transaction did not commit.
    failure: Option<String>,
}

/// A job that an open transaction has acknowledged.
pub struct ReservedJob {
    reservation: Arc<Watched<Reservation>>,
    queue: Arc<Shared>,
    settler: Arc<Settler>,
    id: LeaseId,
    ack: SettledRange,
    bytes: usize,
}

impl QueueMessage {
    pub(crate) fn cluster(&self) -> &Arc<Cluster> {
        &self.queue.cluster
    }

    /// Adds the job to a transaction's jobs. Its lease is renewed until the transaction ends.
    pub(crate) fn reserve(&self, transaction: u64, jobs: &mut Vec<ReservedJob>) -> Result<()> {
        let (lost, reservation) = (self.is_lost(), self.reservation.get_or_init(Arc::default));
        let mut state = reservation.lock();
        if state.open == Some(transaction) {
            return Ok(());
        }
        require(
            state.open.is_none() && !state.committed,
            "another transaction has acknowledged the job",
        )?;
        require(!self.settled.load(Ordering::Relaxed), "the job's handler has already returned")?;
        state.open = Some(transaction);
        jobs.push(ReservedJob {
            reservation: reservation.clone(),
            queue: self.queue.clone(),
            settler: self.settler.clone(),
            id: self.id,
            ack: range(self.offset, self.attempt, Settlement::ACK),
            bytes: self.value.as_ref().map_or(0, |value| value.len()),
        });
        if lost {
            return Err(ErrorKind::Refused(Code::LEASE_LOST).because("the job's lease has ended"));
        }
        Ok(())
    }

    pub(super) fn held_by_transaction(&self) -> bool {
        self.reservation.get().is_some_and(|reservation| reservation.lock().held)
    }

    /// Returns whether a transaction has acknowledged the job and committed.
    pub(super) fn is_committed(&self) -> bool {
        self.reservation.get().is_some_and(|reservation| reservation.lock().committed)
    }

    /// Waits until no transaction holds the job. A committed transaction holds it forever.
    pub(super) async fn released_by_transaction(&self) {
        if let Some(reservation) = self.reservation.get() {
            reservation.until(|state| !state.held).await;
        }
    }

    /// Returns why the job's last transaction did not commit. Its handler has then failed.
    pub(super) fn transaction_failure(&self) -> Option<String> {
        self.reservation.get()?.lock().failure.clone()
    }

    /// Takes the job out of its open transaction, which then aborts. Once the commit has begun,
    /// this does nothing.
    pub(super) fn withdraw_from_transaction(&self) {
        if let Some(mut state) = self.reservation.get().map(|reservation| reservation.lock())
            && state.open.is_some()
            && !state.held
        {
            (state.open, state.withdrawn) = (None, true);
        }
    }

    /// Returns the result of settling the job if a transaction decides its outcome instead.
    pub(super) fn leave_to_transaction(&self, outcome: Settlement) -> Option<Result<()>> {
        let mut state = self.reservation.get()?.lock();
        state.dropped = true;
        (state.committed || state.open.is_some()).then(|| {
            let repeated = state.committed && outcome == Settlement::ACK;
            require(repeated, "a transaction has acknowledged the job")
        })
    }
}

impl ReservedJob {
    fn begin_commit(&self) -> Result<()> {
        let mut state = self.reservation.lock();
        if state.withdrawn {
            let text = "one of its jobs was nacked, rejected, released or snoozed";
            return Err(ErrorKind::Refused(Code::INVALID_TRANSACTION_STATE).because(text));
        }
        state.held = true;
        Ok(())
    }

    fn mark_lease(&self, in_transaction: bool) {
        if let Some(lease) = self.queue.leases.lock().lease(self.id) {
            lease.in_transaction = in_transaction;
        }
    }

    /// Settles the job after a commit. Otherwise the job is unsettled again.
    pub fn end(self, result: &Result<()>) {
        let (dropped, withdrawn) = self.reservation.update(|state| {
            (state.open, state.committed, state.held) = (None, result.is_ok(), result.is_ok());
            state.failure = result.as_ref().err().map(ToString::to_string);
            (state.dropped, state.withdrawn)
        });
        if withdrawn {
            return;
        }
        if result.is_err() && !dropped {
            return self.mark_lease(false);
        }
        let mut leases = self.queue.leases.lock();
        leases.handled(&self.queue.options, self.id, self.bytes);
        self.queue.room.notify_one();
        if let Err(e) = result {
            let reason = cut(&e.to_string(), REASON_BYTES_MAX).into();
            self.settler.add(SettledRange { outcome: Settlement::NACK, reason, ..self.ack });
        }
    }
}

/// Starts the requests that ask the jobs' partitions to hold them for a transaction. It fails if
/// the application has given a job another outcome.
pub fn hold_jobs(
    cluster: &Arc<Cluster>,
    jobs: &[ReservedJob],
    reference: &TransactionRef,
    writes: &mut JoinSet<Result<()>>,
) -> Result<()> {
    let mut by_settler: HashMap<_, Vec<_>> = HashMap::new();
    for job in jobs {
        job.begin_commit()?;
        job.mark_lease(true);
        by_settler.entry(Arc::as_ptr(&job.settler)).or_default().push(job);
    }
    for mut jobs in by_settler.into_values() {
        jobs.sort_by_key(|job| job.ack.base_offset);
        for part in jobs.chunks(RANGES_MAX) {
            let (cluster, settler) = (cluster.clone(), part[0].settler.clone());
            let (topic_id, partition) = settler.place.key();
            let request = SettleRequest {
                group: settler.group.clone(),
                member_id: settler.member_id.clone(),
                topic_id,
                partition,
                ranges: part.iter().map(|job| job.ack.clone()).collect(),
                transaction: Some(reference.clone()),
                ..Default::default()
            };
            writes.spawn(async move { hold(&cluster, &settler, &request).await });
        }
    }
    Ok(())
}

async fn hold(cluster: &Cluster, settler: &Settler, request: &SettleRequest) -> Result<()> {
    let attempt = || {
        cluster.with_leader(Role::Produce, &settler.place, move |live| async move {
            let results = live.ask(request).await?.ranges;
            if results.len() != request.ranges.len() {
                let text = "a response has the wrong number of items";
                return Err(ErrorKind::Unreadable.because(text));
            }
            results.iter().try_for_each(|result| check(&result.error))
        })
    };
    retry(cluster.options().request_timeout, attempt).await
}
