//! A consumer group as a stream of messages that must be acked.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Weak;
use std::task::{Context, Poll};

use futures_core::Stream;

use super::Reader;
use super::ack::{ack, unfinished};
use super::state::PartitionId;
use crate::lifetime::Lifetime;
use crate::waiting::Ticket;
use crate::{Error, ErrorKind, Record, Result};

const ADD_ACK: &str = "Add delivery.ack() after you process or skip it, or use group.handle()";

/// The loops that have exited without an ack of their last delivery.
#[derive(Default)]
pub struct Exits {
    /// The error for the last such delivery, until a commit returns it or reading continues.
    pub for_commit: Option<Error>,
    /// The text of that error, and whether the log has it.
    last_abandoned: Option<(String, bool)>,
}

impl Exits {
    /// Notes an exit. It warns of a program that starts a loop for each read, and so repeats one
    /// message forever.
    fn add(&mut self, e: Error) {
        let text = e.to_string();
        match &mut self.last_abandoned {
            Some((last, logged)) if *last == text => {
                if !std::mem::replace(logged, true) {
                    log::warn!("two loops in a row have exited at the same message: {e}");
                }
            }
            other => *other = Some((text, false)),
        }
        self.for_commit = Some(e);
    }
}

/// A message from a consumer group's stream. It dereferences to a [`Record`].
///
/// Call [`ack`](Self::ack) after your work. If you drop the delivery instead, its partition is read
/// again from this message, and the next read fails with [`ErrorKind::Unfinished`]. You can hold many
/// deliveries at a time, each for up to the [`poll_interval`](crate::GroupOptions::poll_interval).
#[must_use = "a message is redelivered unless you call `ack`"]
pub struct GroupDelivery {
    record: Record,
    reader: Reader,
    /// The partition, and its number of moves at the time of the delivery. It is `None` after the ack.
    source: Option<(PartitionId, u64)>,
}

impl GroupDelivery {
    /// Finishes the message, so that the group commits it. An ack does no I/O.
    #[inline]
    pub fn ack(mut self) {
        let Some((id, moves)) = self.source.take() else { return };
        let offset = self.record.offset;
        ack(&mut self.reader.0.state.lock(), id, offset, |p, _| offset < p.valid_below(moves));
    }
}

impl Drop for GroupDelivery {
    #[inline]
    fn drop(&mut self) {
        if let Some((id, moves)) = self.source {
            self.reader.abandon(id, moves, self.record.offset);
        }
    }
}

impl Reader {
    /// Gives back a delivery that was dropped without an ack, and makes the next read fail.
    fn abandon(&self, id: PartitionId, moves: u64, offset: i64) {
        let mut state = self.0.state.lock();
        let Some(p) = state.partitions.get(&id) else { return };
        if offset < p.valid_below(moves) && !p.acks.rewind && p.open.get(offset).is_some() {
            let e = unfinished(&p.place.name, offset, "before it was dropped", ADD_ACK);
            state.dropped.get_or_insert(e);
            self.give_back(&mut state, id, offset);
            state.notify();
        }
    }
}

impl std::ops::Deref for GroupDelivery {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

impl std::fmt::Debug for GroupDelivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.record.fmt(f)
    }
}

impl Reader {
    pub(super) fn poll_delivery(
        &self,
        ticket: &mut Ticket,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<GroupDelivery>>> {
        self.poll_read(ticket, true, cx, |record, source| GroupDelivery {
            record,
            reader: self.clone(),
            source,
        })
    }
}

/// One loop over a [`GroupConsumer`](crate::GroupConsumer), which is also a `Stream`. If the loop
/// exits before an ack, as by `?`, the next loop gets that message again, without an error.
/// A [`commit`](crate::GroupConsumer::commit) before then fails once.
pub struct Records {
    pub(super) reader: Reader,
    /// The consumer, until the first read has checked that it still exists.
    pub(super) consumer: Option<Weak<Lifetime>>,
    pub(super) ticket: Ticket,
}

impl Records {
    /// Waits for the next message, or returns `None` once the consumer is closed. This method is
    /// cancel safe. The first call fails if the consumer has already been dropped.
    pub async fn recv(&mut self) -> Option<Result<GroupDelivery>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Records {
    type Item = Result<GroupDelivery>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        if this.consumer.take().is_some_and(|consumer| consumer.strong_count() == 0) {
            let text = "the consumer was dropped before its first read; keep it in a variable";
            return Poll::Ready(Some(Err(ErrorKind::Closed.because(text))));
        }
        this.reader.poll_delivery(&mut this.ticket, cx)
    }
}

impl Drop for Records {
    fn drop(&mut self) {
        self.reader.0.state.cancel(&self.ticket);
        let mut state = self.reader.0.state.lock();
        if let Some(e) = state.dropped.take() {
            state.exits.add(e);
        }
    }
}
