//! The result of a record that is on its way.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::waiting::{Ticket, Watched};
use crate::{Result, Stored};

/// What became of the records of one batch, which share it: ranges of them, each with the result of
/// its first record. Each duplicate has a range of its own, before that of its batch.
pub type Outcome = Watched<Vec<(Range<usize>, Result<Stored>)>>;

/// A future for the result of a buffered message. The message is sent whether or not you await it.
pub struct Delivery {
    outcome: Arc<Outcome>,
    index: usize,
    ticket: Ticket,
}

impl Delivery {
    pub(super) fn new(outcome: &Arc<Outcome>, index: usize) -> Self {
        Self { outcome: outcome.clone(), index, ticket: Ticket::default() }
    }
}

impl Clone for Delivery {
    fn clone(&self) -> Self {
        Self::new(&self.outcome, self.index)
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
        let Self { outcome, index, ticket } = self.get_mut();
        let mut parts = outcome.lock();
        let Some((range, first)) = parts.iter().find(|part| part.0.contains(index)) else {
            return parts.pending(ticket, cx);
        };
        let (first, behind) = (first.clone()?, (*index - range.start) as i64);
        Poll::Ready(Ok(Stored { offset: first.offset.map(|base| base + behind), ..first }))
    }
}
