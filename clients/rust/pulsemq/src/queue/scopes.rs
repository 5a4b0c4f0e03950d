//! Running a handler inside the interceptors' scopes.

use std::future::poll_fn;
use std::pin::pin;

use super::QueueMessage;
use crate::HandlerScope;
use crate::error::isolate;

/// The scopes of one job, outermost first.
pub struct Scopes(Vec<Box<dyn HandlerScope>>);

impl Scopes {
    pub fn of(job: &QueueMessage) -> Self {
        let mut scopes = Vec::new();
        for interceptor in &job.queue.cluster.options().interceptors {
            isolate("an interceptor", || {
                scopes.extend(interceptor.on_process(&job.record, &job.queue.group));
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
