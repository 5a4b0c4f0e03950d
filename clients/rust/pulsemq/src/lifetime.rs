//! How producers and consumers end: by `close`, by being dropped, or with their client.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::net::Cluster;

/// What closing may take unless the application says otherwise.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Tells a deadline to those who subscribe, and knows when all of them have ended.
#[derive(Default)]
pub struct Lifetime(watch::Sender<Option<Instant>>);

impl Lifetime {
    /// Has `end` run once, on a task of its own, with its deadline and whether the client closes.
    pub fn new<F>(
        cluster: &Arc<Cluster>,
        end: impl FnOnce(Instant, bool) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = ()> + Send,
    {
        let lifetime = Self::default();
        let (mut own, mut clients) = (lifetime.0.subscribe(), cluster.lifetime.0.subscribe());
        cluster.runtime.spawn(async move {
            let (deadline, with_client) = tokio::select! {
                deadline = closing(&mut own) => (deadline, false),
                deadline = closing(&mut clients) => (deadline, true),
            };
            end(deadline, with_client).await;
        });
        lifetime
    }

    pub async fn close(&self, timeout: Duration) {
        self.0.send_replace(Some(Instant::now() + timeout.min(Duration::from_secs(1 << 30))));
        self.0.closed().await;
    }
}

async fn closing(receiver: &mut watch::Receiver<Option<Instant>>) -> Instant {
    let told = receiver.wait_for(Option::is_some).await.ok().and_then(|deadline| *deadline);
    told.unwrap_or_else(|| Instant::now() + CLOSE_TIMEOUT)
}
