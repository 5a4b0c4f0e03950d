//! A record that is leased to the member of a queue group.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::oneshot;

use super::consumer::Shared;
use super::leases::{LeaseId, range};
use super::settler::Settler;
use crate::protocol::{SettledRange, Settlement};
use crate::waiting::millis;
use crate::{ErrorKind, Record, Result};

const DAY: Duration = Duration::from_secs(86_400);
const REASON_CHARS_MAX: usize = 256; // of four bytes at most: the broker takes 1024 bytes

/// A [`Record`] that is this member's until it is settled; its lease is extended meanwhile. One
/// that is dropped unsettled comes again after the topic's back-off.
pub struct QueueMessage {
    pub(super) record: Record,
    pub(super) attempt: u32,
    pub(super) last: bool,
    pub(super) id: LeaseId,
    pub(super) queue: Arc<Shared>,
    pub(super) settler: Arc<Settler>,
    pub(super) settled: bool,
}

/// An outcome on its way. It takes effect by itself; await it for the broker's answer.
pub struct Settling(oneshot::Receiver<Result<()>>);

impl Future for Settling {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let unanswered = |_| ErrorKind::Closed.because("the outcome has had no answer");
        Pin::new(&mut self.0).poll(cx).map(|answer| answer.map_err(unanswered)?)
    }
}

impl QueueMessage {
    /// How often it has been delivered, with this time.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Whether it is dead when this attempt fails.
    pub fn is_last(&self) -> bool {
        self.last
    }

    /// Whether its lease could not be extended: somebody else may have it.
    pub fn is_lost(&self) -> bool {
        self.queue.leases.lock().lease(self.id).is_none()
    }

    /// It is done.
    pub fn ack(mut self) -> Settling {
        self.settle(Settlement::ACK, Duration::ZERO, "")
    }

    /// It comes again after a delay of at most 7 days; zero takes the topic's back-off.
    pub fn nack(mut self, delay: Duration, reason: &str) -> Settling {
        self.settle(Settlement::NACK, delay.min(DAY * 7), reason)
    }

    /// It goes to the dead-letter topic, whatever attempts are left.
    pub fn reject(mut self, reason: &str) -> Settling {
        self.settle(Settlement::REJECT, Duration::ZERO, reason)
    }

    /// It was not looked at: it is available at once, and this attempt does not count.
    pub fn release(mut self) -> Settling {
        self.settle(Settlement::RELEASE, Duration::ZERO, "")
    }

    /// Its lease begins anew, for 100 ms to a day.
    pub fn extend(&self, length: Duration) -> Settling {
        let length = length.clamp(Duration::from_millis(100), DAY);
        if let Some(lease) = self.queue.leases.lock().lease(self.id) {
            (lease.length, lease.renewed) = (length, tokio::time::Instant::now());
        }
        self.send(Settlement::EXTEND, length, "")
    }

    fn send(&self, outcome: Settlement, delay: Duration, reason: &str) -> Settling {
        let (delay_ms, reason) = (millis(delay), reason.chars().take(REASON_CHARS_MAX).collect());
        let range = SettledRange { delay_ms, reason, ..range(self.offset, self.attempt, outcome) };
        Settling(self.settler.add(range))
    }

    fn settle(&mut self, outcome: Settlement, delay: Duration, reason: &str) -> Settling {
        self.settled = true;
        let mut leases = self.queue.leases.lock();
        leases.handled(self.id, self.value.as_ref().map_or(0, |value| value.len()));
        if leases.ready.len() <= leases.wanted(&self.queue.options) / 2 {
            self.queue.room.notify_one();
        }
        self.send(outcome, delay, reason)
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
        if !self.settled {
            self.settle(Settlement::NACK, Duration::ZERO, "it was dropped");
        }
    }
}
