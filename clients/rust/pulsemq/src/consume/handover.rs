//! Giving up partitions, in a rebalance or a close: "Handovers" in `docs/protocol/behaviour.md`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};

use super::group::Group;
use super::state::{PartitionId, State};
use crate::member::time_to_close;
use crate::waiting::retry;
use crate::{Rebalance, Start};

impl Group {
    /// Waits until the application is done with these partitions, or the consumer is closed.
    pub async fn wait_for_application(&self, gone: &[PartitionId], limit: Duration) {
        let done =
            |state: &State| state.closed || !gone.iter().any(|id| self.is_in_use(state, *id));
        let in_time = timeout(limit, self.state().until(done)).await.is_ok();
        let mut state = self.state().lock();
        // The callback may discard collected messages, which must not fail the next commit.
        let moves = |id| gone.contains(&id) && state.partitions.contains_key(&id);
        if in_time
            && self.flushes_in_callback()
            && !state.closed
            && state.last_read.is_some_and(moves)
        {
            state.last_read = None;
        }
    }

    /// Returns whether the application may wait for its revoke callback to finish its messages.
    fn flushes_in_callback(&self) -> bool {
        self.options.commit_interval.is_none() && self.options.on_rebalance.is_some()
    }

    /// Returns whether the application is processing a partition's messages.
    fn is_in_use(&self, state: &State, id: PartitionId) -> bool {
        let Some(p) = state.partitions.get(&id) else { return false };
        let is_last_read = state.at_hand.is_some_and(|read| read.id == id);
        (state.awaits_ack(p) && (is_last_read || !self.flushes_in_callback()))
            || p.acks.open.is_some()
            || p.waiting_calls > 0
            || state.calls.has_uncanceled(&p.place.name)
    }

    /// Commits for the last time before these partitions move.
    pub async fn commit_last(self: &Arc<Self>, gone: &[PartitionId], limit: Duration) {
        let Err(e) = retry(limit, || self.commit(gone, false)).await else { return };
        let state = self.state().lock();
        let mut partitions = gone.iter().filter_map(|id| state.partitions.get(id));
        if self.options.consumer.start != Start::Earliest
            && partitions.any(|p| p.committed == Some(-1))
        {
            log::warn!(
                "{e}; group {:?} may skip messages, because its start was not stored",
                self.name
            );
        } else {
            log::warn!("{e}; group {:?} will receive some messages again", self.name);
        }
    }

    pub fn warn_of_uncommitted(&self, state: &State, gone: &[PartitionId]) {
        for p in gone.iter().filter_map(|id| state.partitions.get(id)) {
            if p.has_uncommitted() {
                log::warn!(
                    "a partition has moved before its messages were committed; its next consumer \
                     repeats them (group {:?}, topic {:?} partition {}, from offset {})",
                    self.name,
                    p.place.name.topic,
                    p.place.name.partition,
                    p.acks.floor.max(p.committed.unwrap_or(-1))
                );
            }
        }
    }

    /// Stops reading, and waits for the handler calls. It cancels those that are still running at
    /// `work_ends`, and waits for the sends of the others until the deadline.
    pub async fn finish_calls(&self, work_ends: Instant, deadline: Instant) {
        self.reader.stop();
        _ = timeout_at(work_ends, self.state().until(|state| state.calls.count() == 0)).await;
        if self.state().lock().calls.cancel_all() {
            log::warn!(
                "the close has canceled a running handler; group {:?} will receive its messages again",
                self.name
            );
        }
        _ = timeout_at(deadline, self.state().until(|state| state.calls.waiting == 0)).await;
    }

    /// Gives up all partitions of a consumer that is closing.
    pub async fn give_up_all(self: &Arc<Self>, deadline: Instant) {
        let _turn = timeout(time_to_close(deadline), self.moving.lock()).await;
        let all = self.all();
        _ = timeout(time_to_close(deadline), self.announce(Rebalance::Revoked, &all)).await;
        self.state().update(State::leave);
        self.commit_last(&all, time_to_close(deadline)).await;
        // No read is left that could return this error.
        let state = self.state().lock();
        let open = state.first_unacked("before the close", |_, p| p.waiting_calls == 0);
        if let Some(e) = state.dropped.clone().or(open) {
            log::warn!("{e} (group {:?})", self.name);
        } else if state.calls.waiting > 0 {
            log::warn!(
                "the close has stopped waiting for a handler's sends; group {:?} will receive its \
                 messages again",
                self.name
            );
        }
    }
}
