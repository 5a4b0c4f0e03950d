//! How producers and consumers end: by `close`, by being dropped, or with their client.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::net::Cluster;
use crate::{Error, ErrorKind};

/// What closing may take unless the application says otherwise.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

pub fn runtime_gone() -> Error {
    ErrorKind::Closed.because(
        "the tokio runtime that created the client has shut down; \
         use one client per runtime, and close it before the runtime ends",
    )
}

/// Calls a function if it is dropped before [`disarm`](Self::disarm). A runtime that shuts down
/// drops its tasks, so a task owns one of these to fail the calls that depend on it.
pub struct OnShutdown<F: FnOnce(Error)>(Option<F>);

impl<F: FnOnce(Error)> OnShutdown<F> {
    pub fn new(fail: F) -> Self {
        Self(Some(fail))
    }

    pub fn disarm(mut self) {
        self.0 = None;
    }
}

impl<F: FnOnce(Error)> Drop for OnShutdown<F> {
    fn drop(&mut self) {
        if let Some(fail) = self.0.take() {
            fail(runtime_gone());
        }
    }
}

/// Tells a deadline to those who subscribe, and knows when all of them have ended.
#[derive(Default)]
pub struct Lifetime(watch::Sender<Option<Instant>>);

impl Lifetime {
    /// Has `end` run once, on a task of its own, with its deadline and whether the client closes.
    /// If the runtime shuts down first, `fail` is called instead.
    pub fn new<F>(
        cluster: &Arc<Cluster>,
        fail: impl FnOnce(Error) + Send + 'static,
        end: impl FnOnce(Instant, bool) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = ()> + Send,
    {
        let lifetime = Self::default();
        let (mut own, mut clients) = (lifetime.0.subscribe(), cluster.lifetime.0.subscribe());
        let shutdown = OnShutdown::new(fail);
        cluster.runtime.spawn(async move {
            let (deadline, with_client) = tokio::select! {
                deadline = closing(&mut own) => (deadline, false),
                deadline = closing(&mut clients) => (deadline, true),
            };
            end(deadline, with_client).await;
            shutdown.disarm();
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
