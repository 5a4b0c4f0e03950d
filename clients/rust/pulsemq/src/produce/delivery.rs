//! The result of a record that is on its way.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::waiting::Watched;
use crate::{Result, Stored};

/// What became of the records of one batch, which share it: ranges of them, each with the result of
/// its first record. Each duplicate has a range of its own, before that of its batch.
pub type Outcome = Watched<Vec<(Range<usize>, Result<Stored>)>>;

/// A future for the result of a buffered message. The message is sent whether or not you await it.
#[derive(Clone)]
pub struct Delivery {
    pub(super) outcome: Arc<Outcome>,
    pub(super) index: usize,
}

impl Future for Delivery {
    type Output = Result<Stored>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut parts = self.outcome.lock();
        let Some((range, first)) = parts.iter().find(|part| part.0.contains(&self.index)) else {
            return parts.pending(cx);
        };
        let (first, behind) = (first.clone()?, (self.index - range.start) as i64);
        Poll::Ready(Ok(Stored { offset: first.offset.map(|base| base + behind), ..first }))
    }
}
