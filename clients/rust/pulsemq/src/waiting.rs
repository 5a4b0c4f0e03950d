//! Shared state, tasks, and trying again.

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::ops::{Deref, DerefMut};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::{sleep, timeout};

use crate::{Error, ErrorKind, Result};

/// State under a lock, for whose changes tasks can wait.
#[derive(Default)]
pub struct Watched<T>(Mutex<(T, Vec<Waker>)>);

pub struct Guard<'a, T>(MutexGuard<'a, (T, Vec<Waker>)>);

impl<T> Watched<T> {
    pub fn lock(&self) -> Guard<'_, T> {
        Guard(self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Changes the state and wakes those who wait.
    pub fn update<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut state = self.lock();
        let result = change(&mut state);
        state.notify();
        result
    }

    pub async fn wait<R>(&self, mut find: impl FnMut(&mut T) -> Option<R>) -> R {
        poll_fn(|cx| {
            let mut state = self.lock();
            find(&mut state).map_or_else(|| state.pending(cx), Poll::Ready)
        })
        .await
    }

    pub async fn until(&self, holds: impl Fn(&T) -> bool) {
        self.wait(move |state| holds(state).then_some(())).await;
    }
}

impl<T> Guard<'_, T> {
    pub fn notify(&mut self) {
        self.0.1.drain(..).for_each(Waker::wake);
    }

    /// Has the task woken at the next change.
    pub fn pending<R>(&mut self, cx: &Context<'_>) -> Poll<R> {
        if !self.0.1.last().is_some_and(|last| last.will_wake(cx.waker())) {
            self.0.1.push(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl<T> Deref for Guard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.0
    }
}

impl<T> DerefMut for Guard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0.0
    }
}

/// A task that is aborted when this is dropped. It may run on to its next await.
pub struct Task(pub tokio::task::JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Good enough for jitter and names, not for secrets.
pub fn random() -> u64 {
    RandomState::new().hash_one(0)
}

pub fn millis(duration: Duration) -> u32 {
    duration.as_millis().try_into().unwrap_or(u32::MAX)
}

pub fn unix_millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Counts failures in a row. The wait doubles from least to most, and half of it is chance.
pub struct Backoff {
    least_ms: u64,
    most_ms: u64,
    failures: u32,
}

impl Backoff {
    pub const RETRY: Self = Self { least_ms: 20, most_ms: 1000, failures: 0 };
    pub const RECONNECT: Self = Self { least_ms: 50, most_ms: 2000, failures: 0 };

    pub fn reset(&mut self) {
        self.failures = 0;
    }

    pub fn pause(&mut self) -> Duration {
        let half = (self.least_ms << self.failures).min(self.most_ms) / 2;
        self.failures = (self.failures + 1).min(16);
        Duration::from_millis(half + random() % half)
    }

    pub async fn wait(&mut self, cause: &Error) {
        if !cause.redirected {
            let asked = Duration::from_millis(cause.details().map_or(0, |d| d.wait_ms.into()));
            let pause = self.pause().max(asked);
            match &cause.tried {
                Some(leader) => leader.back_off(pause).await,
                None => sleep(pause).await,
            }
        }
    }
}

/// Repeats an attempt while that may help. When the time is over it fails with the last cause.
pub async fn retry<T, F>(limit: Duration, mut attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let (mut backoff, mut cause) = (Backoff::RETRY, None);
    let attempts = async {
        loop {
            let e = match attempt().await {
                Err(e) if e.retriable() => e,
                outcome => return outcome,
            };
            backoff.wait(cause.insert(e)).await;
        }
    };
    let outcome = timeout(limit, attempts).await;
    let late = || ErrorKind::Unreachable.because(format!("the request timed out after {limit:?}"));
    outcome.map_err(|_| cause.unwrap_or_else(late))?
}
