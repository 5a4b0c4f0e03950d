//! A record that is leased to the member of a queue group.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::oneshot;

use super::consumer::Shared;
use super::leases::{LEASE_MIN, Lease, LeaseId, range};
use super::settler::Settler;
use super::transaction::Reservation;
use crate::protocol::{SettledRange, Settlement};
use crate::waiting::{Watched, millis};
use crate::{ErrorKind, Record, Result};

const DAY: Duration = Duration::from_secs(86_400);
pub const REASON_BYTES_MAX: usize = 1024;

/// Returns the longest prefix that fits in this many bytes.
pub fn cut(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or("")
}

/// A job leased to this worker. It dereferences to a [`Record`].
///
/// The client extends the lease until you ack, nack, reject or release the job. Dropping the job
/// without doing so nacks it, or releases it if the worker is closing.
pub struct QueueMessage {
    pub(super) record: Record,
    pub(super) attempt: u32,
    pub(super) last: bool,
    pub(super) id: LeaseId,
    pub(super) queue: Arc<Shared>,
    pub(super) settler: Arc<Settler>,
    pub(super) settled: AtomicBool,
    pub(super) reservation: OnceLock<Arc<Watched<Reservation>>>,
}

/// A future for the broker's confirmation of an outcome. The outcome is sent whether or not you
/// await it. After `LEASE_LOST`, [`maybe_settled`](crate::Error::maybe_settled) says whether it may
/// have been stored anyway.
pub struct Settling(oneshot::Receiver<Result<()>>);

impl Future for Settling {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let unanswered = |_| ErrorKind::Closed.because("the broker did not confirm the outcome");
        Pin::new(&mut self.0).poll(cx).map(|answer| answer.map_err(unanswered)?)
    }
}

impl QueueMessage {
    /// Returns the attempt number, starting at 1. The broker keeps the count.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Returns whether the job fails permanently if this attempt fails.
    pub fn is_last(&self) -> bool {
        self.last
    }

    /// Returns whether the lease was lost, in which case another worker may have the job.
    pub fn is_lost(&self) -> bool {
        !self.held_by_transaction() && self.queue.leases.lock().lease(self.id).is_none()
    }

    /// Waits until the lease [is lost](Self::is_lost). Use it in `select!` to stop work that another
    /// worker may be repeating. This method is cancel safe.
    pub async fn lost(&self) {
        let watch = |lease: &mut Lease| lease.alive.get_or_insert_default().subscribe();
        let alive = self.queue.leases.lock().lease(self.id).map(watch);
        if let Some(mut alive) = alive {
            _ = alive.changed().await;
        }
        self.released_by_transaction().await;
    }

    /// Acknowledges the job as done.
    pub fn ack(self) -> Settling {
        self.settle(Settlement::ACK, Duration::ZERO, "")
    }

    /// Retries the job after a delay of up to 7 days, or dead-letters it if no attempts are left. A
    /// zero delay selects the queue's backoff.
    pub fn nack(self, delay: Duration, reason: &str) -> Settling {
        self.settle(Settlement::NACK, delay.min(DAY * 7), reason)
    }

    /// Dead-letters the job immediately, even if it has attempts left.
    pub fn reject(self, reason: &str) -> Settling {
        self.settle(Settlement::REJECT, Duration::ZERO, reason)
    }

    /// Returns the job to the queue immediately, without counting this attempt.
    pub fn release(self) -> Settling {
        self.settle(Settlement::RELEASE, Duration::ZERO, "")
    }

    /// Delivers the job again after a delay, without counting this attempt. The delay is clamped to
    /// between 1 ms and 7 days.
    pub fn snooze(self, delay: Duration) -> Settling {
        self.postpone(delay)
    }

    pub(super) fn postpone(&self, delay: Duration) -> Settling {
        let rounded_up = delay.min(DAY * 7) + Duration::from_nanos(999_999);
        self.settle(Settlement::RELEASE, rounded_up.max(Duration::from_millis(1)), "")
    }

    /// Restarts the lease with a new duration, which is clamped to between 100 ms and 24 hours.
    pub fn extend(&self, length: Duration) -> Settling {
        let length = length.clamp(LEASE_MIN, DAY);
        let (mut leases, now) = (self.queue.leases.lock(), tokio::time::Instant::now());
        leases.last_lease_ends.insert(self.id, now + length);
        if let Some(lease) = leases.lease(self.id) {
            (lease.length, lease.renewed, lease.expires) = (length, now, now + length);
        }
        drop(leases);
        Settling(self.settler.add(self.range(Settlement::EXTEND, length, "")))
    }

    fn range(&self, outcome: Settlement, delay: Duration, reason: &str) -> SettledRange {
        let (delay_ms, reason) = (millis(delay), cut(reason, REASON_BYTES_MAX).into());
        SettledRange { delay_ms, reason, ..range(self.offset, self.attempt, outcome) }
    }

    /// Gives the job its outcome. The caller must not give it another.
    pub(super) fn settle(&self, outcome: Settlement, delay: Duration, reason: &str) -> Settling {
        self.settled.store(true, Ordering::Relaxed); // no other transaction may take the job now
        if outcome != Settlement::ACK {
            self.withdraw_from_transaction();
        }
        self.finish(self.range(outcome, delay, reason), false)
    }

    /// Acks the job of a handler that has returned. Nobody waits for that, so it is deferrable.
    pub(super) fn ack_automatically(&self) -> Settling {
        self.finish(self.range(Settlement::ACK, Duration::ZERO, ""), true)
    }

    fn finish(&self, range: SettledRange, deferrable: bool) -> Settling {
        self.settled.store(true, Ordering::Relaxed);
        if let Some(result) = self.leave_to_transaction(range.outcome) {
            let (done, answer) = oneshot::channel();
            _ = done.send(result);
            return Settling(answer);
        }
        let mut leases = self.queue.leases.lock();
        leases.handled(
            &self.queue.options,
            self.id,
            self.value.as_ref().map_or(0, |value| value.len()),
        );
        if leases.grant_due(&self.queue.options) {
            self.queue.room.notify_one();
        }
        Settling(self.settler.enqueue(range, deferrable))
    }
}

impl std::ops::Deref for QueueMessage {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

impl Drop for QueueMessage {
    fn drop(&mut self) {
        if *self.settled.get_mut() {
            return;
        }
        let (outcome, reason) = if self.queue.leases.lock().closed && !std::thread::panicking() {
            (Settlement::RELEASE, "")
        } else {
            (Settlement::NACK, "the job was dropped without an ack")
        };
        // Unlike `settle`, this leaves the job in its transaction.
        self.finish(self.range(outcome, Duration::ZERO, reason), false);
    }
}
