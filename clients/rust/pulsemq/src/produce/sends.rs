//! The sends of a handler call: "Sends from a handler" in `docs/protocol/behaviour.md`.

use std::cell::RefCell;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::delivery::{Outcome, Part};
use super::failures::{ProducerFailures, Receipt};
use crate::Error;

tokio::task_local! {
    static CURRENT: RefCell<Sends>;
}

/// Identifies a handler call that has sent a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct CallId(u64);

impl CallId {
    fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// The messages that one handler call has buffered. Those that have succeeded are removed whenever
/// the list would grow, so that the producer's buffer bounds it.
#[derive(Default)]
pub struct Sends {
    call: Option<CallId>,
    earlier: Vec<Slice>,
    /// Most calls have only this slice, and then allocate nothing.
    last: Option<Slice>,
}

/// Consecutive messages of one batch.
#[derive(Clone)]
pub struct Slice {
    topic: Arc<str>,
    outcome: Arc<Outcome>,
    indexes: Range<usize>,
}

impl Slice {
    /// Returns whether every message has a result that passes a check. The check gets the part and
    /// the message's position in it.
    fn all(&self, parts: &[Part], check: impl Fn(&Part, usize) -> bool) -> bool {
        self.indexes.clone().all(|index| {
            let part = parts.iter().find(|part| part.range.contains(&index));
            part.is_some_and(|part| check(part, index - part.range.start))
        })
    }

    fn has_succeeded(&self) -> bool {
        let is_fine =
            |part: &Part, i| part.failed.as_ref().is_none_or(|failed| failed.is_handled(i));
        self.all(&self.outcome.lock(), is_fine)
    }

    fn has_ended(&self, parts: &[Part]) -> bool {
        self.all(parts, |_, _| true)
    }

    /// Waits until every message has a result.
    pub async fn ended(&self) {
        self.outcome.until(|parts| self.has_ended(parts)).await;
    }

    /// Returns a number that identifies the batch for as long as this slice exists.
    pub fn batch_id(&self) -> usize {
        Arc::as_ptr(&self.outcome).addr()
    }
}

impl Sends {
    /// Runs a handler's future, and returns its output with the sends that it has started.
    /// The future is borrowed, because each async function that owns it would double its size.
    pub async fn collect<T>(work: Pin<&mut impl Future<Output = T>>) -> (T, Self) {
        CURRENT.scope(RefCell::default(), async { (work.await, CURRENT.with(RefCell::take)) }).await
    }

    fn slices(&self) -> impl Iterator<Item = &Slice> {
        self.earlier.iter().chain(&self.last)
    }

    /// Adds a buffered message to the current handler call, if there is one, and returns that call.
    pub(super) fn track(topic: &Arc<str>, outcome: &Arc<Outcome>, index: usize) -> Option<CallId> {
        let track = |sends: &RefCell<Self>| {
            let Self { call, earlier, last } = &mut *sends.borrow_mut();
            let call = *call.get_or_insert_with(CallId::next);
            if let Some(last) = last
                && Arc::ptr_eq(&last.outcome, outcome)
                && last.indexes.end == index
            {
                last.indexes.end += 1;
                return call;
            }
            if earlier.len() == earlier.capacity() {
                earlier.retain(|slice| !slice.has_succeeded());
                earlier.reserve(earlier.len()); // keeps the next pass as far away as this one was long
            }
            let (topic, outcome) = (topic.clone(), outcome.clone());
            earlier.extend(last.replace(Slice { topic, outcome, indexes: index..index + 1 }));
            call
        };
        CURRENT.try_with(track).ok()
    }

    /// Returns what it means if the caller receives the error of a message that this call has sent.
    pub(super) fn receipt_for(call: Option<CallId>) -> Receipt {
        let current = CURRENT.try_with(|sends| sends.borrow().call).ok().flatten();
        if call.is_some() && call == current { Receipt::Handler } else { Receipt::Application }
    }

    /// Notes that a flush has returned a producer's failures to the current handler call, if any.
    pub(super) fn receive_reported(producer: &ProducerFailures) {
        _ = CURRENT.try_with(|sends| {
            for Slice { outcome, indexes, .. } in sends.borrow().slices() {
                for Part { range, failed, .. } in outcome.lock().iter_mut() {
                    if let Some(failed) = failed
                        && failed.is_reported_by(producer)
                    {
                        let own = indexes.start.max(range.start)..indexes.end.min(range.end);
                        own.for_each(|index| failed.receive(index - range.start, Receipt::Handler));
                    }
                }
            }
        });
    }

    /// Returns whether every message is stored, or has an error that the handler has received.
    pub fn have_succeeded(&self) -> bool {
        self.slices().all(Slice::has_succeeded)
    }

    /// Returns the first slice with a message that has no result yet.
    pub fn first_pending(&self) -> Option<&Slice> {
        self.slices().find(|slice| !slice.has_ended(&slice.outcome.lock()))
    }

    /// Waits until every message has a result.
    pub async fn ended(&self) {
        for slice in self.slices() {
            slice.ended().await;
        }
    }

    /// Returns the first error that the handler has not received. A flush then reports none of them.
    pub fn take_failure(&self) -> Option<Error> {
        let mut first = None;
        for Slice { topic, outcome, indexes } in self.slices() {
            for Part { range, first: result, failed } in outcome.lock().iter_mut() {
                let (Some(failed), Err(e)) = (failed, result) else { continue };
                for index in indexes.start.max(range.start)..indexes.end.min(range.end) {
                    if !failed.is_handled(index - range.start) {
                        failed.receive(index - range.start, Receipt::Application);
                        first.get_or_insert_with(|| (topic, e.clone()));
                    }
                }
            }
        }
        let (topic, e) = first?;
        Some(e.prefixed(&format!("a message that the handler sent to topic {topic:?} has failed")))
    }
}
