//! Giving up partitions, in a rebalance or a close: "Handovers" in `docs/protocol/behaviour.md`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::group::Group;
use super::state::{IDLE_READ, PartitionId, State};
use crate::member::time_to_close;
use crate::waiting::retry;
use crate::{Rebalance, Start};

impl Group {
    /// Waits until the application is done with these partitions, or the consumer is closed.
    pub async fn wait_for_application(&self, gone: &[PartitionId], limit: Duration) {
        self.state().lock().read_is_idle = false;
        let in_use = |state: &State| gone.iter().any(|id| is_in_use(state, *id));
        let awaits_commit = |state: &State| gone.iter().any(|id| self.awaits_commit(state, *id));
        let done = |state: &State| state.closed || !(in_use(state) || awaits_commit(state));
        // Only a read that is polled can report that it is idle.
        let wake_reads = async {
            loop {
                self.state().lock().notify();
                sleep(IDLE_READ / 10).await;
            }
        };
        let in_time = tokio::select! {
            waited = timeout(limit, self.state().until(done)) => waited.is_ok(),
            never = wake_reads => never,
        };
        let mut state = self.state().lock();
        if !in_time && !in_use(&state) && awaits_commit(&state) {
            log::warn!(
                "a rebalance of group {:?} was delayed by messages that were not committed; \
                 commit sooner, or set on_rebalance to skip this wait",
                self.name
            );
        }
        // The application has missed no deadline, so these partitions don't fail its next commit.
        let moves = |id| gone.contains(&id) && state.partitions.contains_key(&id);
        if in_time && !state.closed && state.last_read.is_some_and(moves) {
            state.last_read = None;
        }
    }

    fn awaits_commit(&self, state: &State, id: PartitionId) -> bool {
        // A group that starts at the latest message may never commit, and would skip the messages
        // that arrive during the wait. A callback may discard messages instead of committing them.
        !state.auto_commit
            && (state.commits || self.options.consumer.start != Start::Latest)
            && self.options.on_rebalance.is_none()
            && !state.read_is_idle
            && state.partitions.get(&id).is_some_and(|p| p.has_uncommitted())
    }

    /// Commits for the last time before these partitions move.
    pub async fn commit_last(self: &Arc<Self>, gone: &[PartitionId], limit: Duration) {
        if self.options.commit_interval.is_none() {
            let store_starts = || {
                let mut starts = self.unstored_starts();
                starts.retain(|(id, ..)| gone.contains(id));
                self.send_commits(starts, false)
            };
            if let Err(e) = retry(limit, store_starts).await {
                log::warn!(
                    "{e}; group {:?} may skip messages, because its start was not stored",
                    self.name
                );
            }
            return;
        }
        if let Err(e) = retry(limit, || self.commit(gone, false)).await {
            log::warn!("{e}; group {:?} will receive some messages again", self.name);
        }
        if self.state().lock().loans_delay(gone) {
            log::warn!(
                "group {:?} will receive messages again, because they were unfinished or still in \
                 use; if you keep finished messages, copy their values or call commit",
                self.name
            );
        }
    }

    pub fn warn_of_uncommitted(&self, state: &State, gone: &[PartitionId]) {
        for p in gone.iter().filter_map(|id| state.partitions.get(id)) {
            if state.commits && p.has_uncommitted() {
                log::warn!(
                    "a partition has moved before its messages were committed; its next consumer \
                     repeats them (group {:?}, topic {:?} partition {}, from offset {})",
                    self.name,
                    p.place.name.topic,
                    p.place.name.partition,
                    p.resume_offset()
                );
            }
        }
    }

    /// Stops reading and waits for the running handler calls. At the deadline, it cancels them.
    pub async fn finish_calls(&self, deadline: Instant) {
        self.reader.stop();
        _ = timeout_at(deadline, self.state().until(|state| state.calls.count() == 0)).await;
        if self.state().lock().calls.cancel_all() {
            log::warn!(
                "the close has canceled a running handler; group {:?} will receive its messages again",
                self.name
            );
        }
    }

    /// Gives up all partitions of a consumer that is closing.
    pub async fn give_up_all(self: &Arc<Self>, deadline: Instant) {
        let _turn = timeout(time_to_close(deadline), self.moving.lock()).await;
        let all = self.all();
        _ = timeout(time_to_close(deadline), self.announce(Rebalance::Revoked, &all)).await;
        self.state().update(State::leave);
        self.commit_last(&all, time_to_close(deadline)).await;
    }
}

/// Returns whether the application is processing a partition's messages.
fn is_in_use(state: &State, id: PartitionId) -> bool {
    let Some(p) = state.partitions.get(&id) else { return false };
    state.at_hand == Some(id)
        || p.acks.open.is_some()
        || state.calls.has_uncanceled(&p.place.name)
        || !p.loans.is_empty()
}
