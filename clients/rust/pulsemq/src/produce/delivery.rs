//! The result of a record that is on its way.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::failures::FailedBatch;
use super::sends::{CallId, Sends};
use crate::waiting::{Ticket, Watched};
use crate::{Result, Stored};

/// The results of one batch, which its records share. Each duplicate has a part of its own, before
/// that of its batch.
pub type Outcome = Watched<Vec<Part>>;

/// A range of a batch's records, with the result of the first one.
pub struct Part {
    pub range: Range<usize>,
    pub first: Result<Stored>,
    pub failed: Option<Box<FailedBatch>>,
}

/// A future for the result of a buffered message. The message is sent whether or not you await it.
/// If it fails and you don't await it, the next flush or close fails.
///
/// A handler's message fails its call instead, unless the handler itself receives the error before
/// it returns. Awaiting this future in a spawned task doesn't count. A combinator such as `join_all`
/// receives errors for the handler, so return an error if you abandon one, as after a timeout.
pub struct Delivery {
    outcome: Arc<Outcome>,
    index: usize,
    /// The handler call that has sent the message.
    call: Option<CallId>,
    ticket: Ticket,
    /// An interceptor only traces an error, so a flush must still report it.
    for_interceptor: bool,
}

impl Delivery {
    pub(super) fn new(outcome: &Arc<Outcome>, index: usize, call: Option<CallId>) -> Self {
        Self {
            outcome: outcome.clone(),
            index,
            call,
            ticket: Ticket::default(),
            for_interceptor: false,
        }
    }

    pub(super) fn for_interceptor(mut self) -> Self {
        self.for_interceptor = true;
        self
    }
}

impl Clone for Delivery {
    fn clone(&self) -> Self {
        Self::new(&self.outcome, self.index, self.call)
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.outcome.cancel(&self.ticket);
    }
}

impl Future for Delivery {
    type Output = Result<Stored>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { outcome, index, call, ticket, for_interceptor } = self.get_mut();
        let mut parts = outcome.lock();
        let Some(part) = parts.iter_mut().find(|part| part.range.contains(index)) else {
            return parts.pending(ticket, cx);
        };
        let position = *index - part.range.start;
        if let (Some(failed), false) = (&mut part.failed, *for_interceptor) {
            failed.receive(position, Sends::receipt_for(*call));
        }
        let first = part.first.clone()?;
        Poll::Ready(Ok(Stored { offset: first.offset.map(|base| base + position as i64), ..first }))
    }
}
