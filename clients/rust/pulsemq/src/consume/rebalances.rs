//! Running the application's rebalance callback where it cannot block the client.

use std::cell::Cell;
use std::sync::Arc;

use tokio::runtime::Handle;

use crate::waiting::Watched;

thread_local!(static IN_CALLBACK: Cell<bool> = const { Cell::new(false) });

/// Returns whether this thread is running a rebalance callback.
pub fn in_callback() -> bool {
    IN_CALLBACK.get()
}

/// Runs calls in order on tokio's blocking pool.
///
/// A consumer takes no new partitions until the calls have returned, and it can lose each partition
/// only once, which bounds the queue.
#[derive(Clone, Default)]
pub struct Rebalances(Arc<Watched<Turns>>);

#[derive(Default)]
struct Turns {
    queued: u64,
    returned: u64,
}

impl Rebalances {
    /// Queues a call, which must not panic.
    pub fn push(&self, runtime: &Handle, call: impl FnOnce() + Send + 'static) {
        let turns = self.0.clone();
        let turn = turns.update(|t| {
            t.queued += 1;
            t.queued - 1
        });
        runtime.spawn(async move {
            turns.until(|t| t.returned == turn).await;
            let call = || {
                IN_CALLBACK.set(true);
                call();
                IN_CALLBACK.set(false);
            };
            _ = tokio::task::spawn_blocking(call).await;
            turns.update(|t| t.returned += 1);
        });
    }

    /// Waits until every queued call has returned.
    pub async fn finished(&self) {
        self.0.until(|t| t.returned == t.queued).await;
    }
}
