//! Logging why work is waiting: "Resuming after a fault" in `docs/protocol/behaviour.md`.

use tokio::time::sleep;

use crate::net::{Cluster, Place};
use crate::waiting::Backoff;
use crate::{Code, Error, ErrorKind};

/// The failures of one activity since it last worked. Each cause is logged once.
pub struct Outage {
    activity: String,
    stopped_by: Option<ErrorKind>,
    retried: Option<ErrorKind>,
    backoff: Backoff,
}

impl Outage {
    pub fn new(activity: String) -> Self {
        Self { activity, stopped_by: None, retried: None, backoff: Backoff::RESUME }
    }

    pub fn of_partition(verb: &str, Place { name, .. }: &Place) -> Self {
        Self::new(format!("{verb} topic {:?} partition {}", name.topic, name.partition))
    }

    /// Logs an error that is not retriable, and returns whether it is new.
    pub fn stopped(&mut self, e: &Error) -> bool {
        let new = self.stopped_by.replace(e.kind()) != Some(e.kind());
        if new {
            let next = if e.temporary() { "; will keep trying" } else { "" };
            log::warn!("{e}; stopped {}{next}", self.activity);
        }
        new
    }

    /// Waits until a stopped activity may try again.
    pub async fn pause(&mut self) {
        sleep(self.backoff.pause()).await;
    }

    /// Logs an error that the client retries, unless it is likely to be brief.
    pub fn retrying(&mut self, cluster: &Cluster, e: &Error, backoff: &Backoff) {
        if (backoff.is_longest() || e.code() == Code::UNAUTHENTICATED)
            && self.retried != Some(e.kind())
            && cluster.may_warn_of(e)
        {
            self.retried = Some(e.kind());
            log::warn!("{e}; {} failed; retrying", self.activity);
        }
    }

    pub fn end(&mut self) {
        if self.stopped_by.take().or(self.retried.take()).is_some() {
            self.backoff.reset();
            log::warn!("resumed {}", self.activity);
        }
    }
}
