//! The calls of a group's handler that have returned, and wait for their sends.

use std::collections::BTreeMap;

use super::Reader;
use super::calls::Span;
use super::state::{Partition, Position, State, at};
use crate::produce::{Sends, Slice};

/// The waiting calls, by the producer's batch that they wait for. Each batch has one task, because
/// a task for each call would cost more than a quick handler does.
#[derive(Default)]
pub struct Sending(BTreeMap<usize, Vec<WaitingCall>>);

struct WaitingCall {
    span: Span,
    sends: Sends,
    /// The call's number among the waiting calls of its partition.
    number: u64,
}

/// The calls that were waiting for their sends at a partition's last seek. No commit passes them.
#[derive(Clone, Copy)]
pub struct SeekedPast {
    pub from: Position,
    /// The number of the last such call.
    last_wait: u64,
    remaining: usize,
}

impl Partition {
    /// Keeps the waiting calls unfinished during a seek, because the application can't see them.
    pub fn keep_waiting_calls(&mut self) {
        if self.waiting_calls > 0 {
            let from = self.first_open().at_most(self.seeked_past.map(|calls| calls.from));
            self.seeked_past =
                Some(SeekedPast { from, last_wait: self.last_wait, remaining: self.waiting_calls });
        }
    }
}

/// Ends a call whose handler has returned `Ok`, once its sends have ended.
#[inline]
pub fn end_after_sends(reader: &Reader, state: &mut State, span: &Span, sends: Sends) {
    if sends.have_succeeded() {
        return span.end(reader, state, true);
    }
    // A call is canceled when its partition is removed, so this one still exists.
    let Some(p) = state.partitions.get_mut(&span.id) else { return };
    p.waiting_calls += 1;
    p.last_wait += 1;
    state.calls.waiting += 1;
    WaitingCall { span: span.clone(), sends, number: p.last_wait }.advance(reader, state);
}

/// Advances the calls that wait for a batch, once this part of it has a result.
async fn watch_batch(reader: Reader, slice: Slice) {
    slice.ended().await;
    reader.0.state.update(|state| {
        for call in state.calls.sending.0.remove(&slice.batch_id()).unwrap_or_default() {
            call.advance(&reader, state);
        }
    });
}

impl WaitingCall {
    /// Makes the call wait for its next pending batch, or ends it if there is none.
    fn advance(self, reader: &Reader, state: &mut State) {
        let Some(slice) = self.sends.first_pending() else { return self.end(reader, state) };
        let calls = state.calls.sending.0.entry(slice.batch_id()).or_default();
        if calls.is_empty() {
            reader.0.cluster.runtime.spawn(watch_batch(reader.clone(), slice.clone()));
        }
        calls.push(self);
    }

    fn end(self, reader: &Reader, state: &mut State) {
        let Self { span, sends, number } = &self;
        let Some(p) = state.partitions.get_mut(&span.id) else { return };
        p.waiting_calls -= 1;
        state.calls.waiting -= 1;
        if state.left {
            return;
        }
        let succeeded = sends.have_succeeded();
        // Without a loop that returns the failure, it stays with the producer's flush.
        if !succeeded
            && state.calls.looping
            && let Some(e) = sends.take_failure()
        {
            state.calls.failure.get_or_insert(span.describe(&p.place.name, e.into()));
        }
        if p.seeked_past.is_some_and(|calls| *number <= calls.last_wait) {
            self.end_after_seek(reader, state, succeeded);
        } else {
            span.end(reader, state, succeeded);
        }
    }

    /// Ends a call that was waiting during a seek. A failure moves the partition back to it.
    fn end_after_seek(&self, reader: &Reader, state: &mut State, succeeded: bool) {
        let Span { id, offsets, .. } = &self.span;
        let Some(p) = state.partitions.get_mut(id) else { return };
        p.seeked_past.take_if(|calls| {
            calls.remaining -= 1;
            calls.remaining == 0
        });
        if !succeeded {
            let offset = offsets.start.min(p.first_open().offset);
            p.keep_waiting_calls();
            p.move_to(at(offset), false);
            p.acks.floor = p.acks.floor.min(offset);
            p.skipped = p.acks.open.map(|transaction| (transaction, offset)).or(p.skipped);
            state.stop(*id);
            reader.start(state, *id);
        }
    }
}
