//! Running the application's rebalance callback where it cannot block the client.

use std::sync::Arc;

use tokio::runtime::Handle;

use crate::waiting::Watched;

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
    pub fn push(&self, runtime: &Handle, call: impl FnOnce() + Send + 'static) {
        let turns = self.0.clone();
        let turn = turns.update(|t| {
            t.queued += 1;
            t.queued - 1
        });
        runtime.spawn(async move {
            turns.until(|t| t.returned == turn).await;
            _ = tokio::task::spawn_blocking(call).await;
            turns.update(|t| t.returned += 1);
        });
    }

    /// Waits until every queued call has returned.
    pub async fn finished(&self) {
        self.0.until(|t| t.returned == t.queued).await;
    }
}
