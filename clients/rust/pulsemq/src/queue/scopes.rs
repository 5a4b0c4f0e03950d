//! Running a handler inside the interceptors' scopes.

use std::future::poll_fn;
use std::pin::pin;

use super::QueueMessage;
use crate::error::isolate;
use crate::net::Cluster;
use crate::{HandlerScope, Record};

/// The scopes of one handler call, outermost first.
pub struct Scopes(Vec<Box<dyn HandlerScope>>);

impl Scopes {
    pub fn of(job: &QueueMessage) -> Self {
        Self::new(&job.queue.cluster, &job.record, &job.queue.group)
    }

    pub fn new(cluster: &Cluster, record: &Record, group: &str) -> Self {
        let mut scopes = Vec::new();
        for interceptor in &cluster.options().interceptors {
            isolate("an interceptor", || {
                scopes.extend(interceptor.on_process(record, group));
            });
        }
        Self(scopes)
    }

    /// Calls a function inside the scopes.
    pub fn call<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut guards: Vec<_> = self.0.iter().map(|scope| scope.enter()).collect();
        guards.reverse(); // the innermost guard is dropped first
        work()
    }

    /// Polls a future inside the scopes.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|cx| self.call(|| work.as_mut().poll(cx))).await
    }

    /// Reports an error to the scopes, and returns the outcome unchanged.
    pub fn report<T, E>(&self, outcome: Result<T, E>) -> Result<T, E> {
        outcome.inspect_err(|_| self.0.iter().for_each(|scope| scope.fail()))
    }
}
