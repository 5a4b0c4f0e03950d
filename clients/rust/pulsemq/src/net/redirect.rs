//! Reaching a partition's new leader without a backoff. Each shortcut needs a higher leader epoch
//! than the attempt before it had, so none can spin.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Cluster, Connection, Place, Role};
use crate::Result;

/// The host of a stopped node may drop connection attempts instead of refusing them.
const SLOW_DIAL: Duration = Duration::from_millis(5);

/// The leader that a failed attempt was meant for.
#[derive(Debug)]
pub struct TriedLeader {
    pub(super) cluster: AssertUnwindSafe<Weak<Cluster>>, // keeps `Error` unwind safe
    pub(super) place: Place,
    pub(super) epoch: i32,
}

impl TriedLeader {
    /// Waits until a newer leader is known, or for the whole pause.
    pub async fn back_off(&self, pause: Duration) {
        let Some(cluster) = self.cluster.upgrade() else { return sleep(pause).await };
        let found = timeout(pause, cluster.newer_leader(&self.place, self.epoch)).await;
        if found.is_err() {
            cluster.doubt(&self.place.name.topic); // a leader may have been elected since
        }
    }
}

impl Cluster {
    pub(super) fn knows_newer_leader(&self, place: &Place, epoch: i32) -> bool {
        self.known(&place.name.topic).is_some_and(|topic| {
            let partition = topic.partitions.get(place.name.partition as usize);
            topic.id == place.topic_id
                && partition.is_some_and(|p| p.leader != 0 && p.leader_epoch > epoch)
        })
    }

    /// Waits for a newer leader. If the topic is in doubt, it is looked up once in the meantime.
    async fn newer_leader(&self, place: &Place, epoch: i32) {
        let known = async {
            loop {
                let moved = self.moved.notified();
                if self.knows_newer_leader(place, epoch) {
                    return;
                }
                moved.await;
            }
        };
        let look_up = async {
            _ = self.topic(&place.name.topic).await;
            std::future::pending().await
        };
        tokio::select! { biased; () = known => {}, () = Box::pin(look_up) => {} }
    }

    /// Connects to a leader. Returns `None` if it is replaced before the connection is ready.
    pub(super) async fn dial_leader(
        &self,
        role: Role,
        place: &Place,
        node: u32,
        epoch: i32,
    ) -> Option<Result<Arc<Connection>>> {
        let replaced = async {
            sleep(SLOW_DIAL).await;
            if self.brokers().len() > 1 {
                self.doubt(&place.name.topic);
            }
            self.newer_leader(place, epoch).await;
        };
        tokio::select! {
            biased;
            live = self.node(role, node) => Some(live),
            () = replaced => None,
        }
    }
}

/// Repeats an attempt only while it fails with a redirect.
pub async fn follow_redirects<T, F>(mut attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    loop {
        match attempt().await {
            Err(e) if e.redirected => {}
            outcome => return outcome,
        }
    }
}
