//! Shared state, tasks, and trying again.

use std::collections::BTreeMap;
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
pub struct Watched<T>(Mutex<(T, Wakers)>);

pub struct Guard<'a, T>(MutexGuard<'a, (T, Wakers)>);

/// One waker for each wait in progress, by ticket number.
#[derive(Default)]
struct Wakers {
    last_ticket: u64,
    watching: BTreeMap<u64, Waker>, // a change wakes all of these
    queued: BTreeMap<u64, Waker>,   // a change wakes only the first of these
}

/// Identifies one wait. Its owner must [cancel](Watched::cancel) it, because a waker keeps its
/// whole task allocated.
#[derive(Default)]
pub struct Ticket {
    number: u64, // 0 until the wait has registered a waker
    queued: bool,
}

/// A ticket that is canceled when it is dropped.
pub struct Waiter<'a, T> {
    watched: &'a Watched<T>,
    pub ticket: Ticket,
}

impl<T> Drop for Waiter<'_, T> {
    fn drop(&mut self) {
        self.watched.cancel(&self.ticket);
    }
}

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

    /// Starts a wait that every change wakes.
    pub fn watch(&self) -> Waiter<'_, T> {
        Waiter { watched: self, ticket: Ticket::default() }
    }

    /// Starts a wait for something that waiters compete for. A change wakes the oldest such wait,
    /// which wakes the next when it ends. The application may never poll a woken future, so the
    /// owner of the state must notify again while there is something to take.
    pub fn enqueue(&self) -> Waiter<'_, T> {
        Waiter { watched: self, ticket: Ticket { number: 0, queued: true } }
    }

    pub fn cancel(&self, ticket: &Ticket) {
        if ticket.number != 0 {
            let mut state = self.lock();
            if state.wakers(ticket).remove(&ticket.number).is_none() && ticket.queued {
                state.wake_next();
            }
        }
    }

    pub async fn wait<R>(&self, mut find: impl FnMut(&mut Guard<'_, T>) -> Option<R>) -> R {
        let mut waiter = self.watch();
        poll_fn(|cx| {
            let mut state = self.lock();
            find(&mut state).map_or_else(|| state.pending(&mut waiter.ticket, cx), Poll::Ready)
        })
        .await
    }

    pub async fn until(&self, holds: impl Fn(&T) -> bool) {
        self.wait(move |state| holds(state).then_some(())).await;
    }
}

impl<T> Guard<'_, T> {
    pub fn notify(&mut self) {
        std::mem::take(&mut self.0.1.watching).into_values().for_each(Waker::wake);
        self.wake_next();
    }

    /// Wakes the oldest queued wait.
    pub fn wake_next(&mut self) {
        if let Some((_, waker)) = self.0.1.queued.pop_first() {
            waker.wake();
        }
    }

    /// Wakes every wait, for a change that ends them all.
    pub fn wake_all(&mut self) {
        std::mem::take(&mut self.0.1.queued).into_values().for_each(Waker::wake);
        self.notify();
    }

    /// Returns whether a wait that has not queued yet would overtake others.
    pub fn would_overtake(&self, ticket: &Ticket) -> bool {
        ticket.number == 0 && self.has_queued()
    }

    pub fn has_queued(&self) -> bool {
        !self.0.1.queued.is_empty()
    }

    /// Registers the task for a wakeup. A queued wait keeps its position.
    pub fn pending<R>(&mut self, ticket: &mut Ticket, cx: &Context<'_>) -> Poll<R> {
        if ticket.number == 0 {
            self.0.1.last_ticket += 1;
            ticket.number = self.0.1.last_ticket;
        }
        self.wakers(ticket).insert(ticket.number, cx.waker().clone());
        Poll::Pending
    }

    fn wakers(&mut self, ticket: &Ticket) -> &mut BTreeMap<u64, Waker> {
        if ticket.queued { &mut self.0.1.queued } else { &mut self.0.1.watching }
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
    pub const RESUME: Self = Self { least_ms: 2000, most_ms: 10_000, failures: 0 };

    pub fn is_longest(&self) -> bool {
        self.least_ms << self.failures >= self.most_ms
    }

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
pub async fn retry<T, F>(limit: Duration, attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    retry_while(limit, Backoff::RETRY, attempt, |e, _| e.retriable()).await
}

/// Works like [`retry`], but `again` decides which errors to retry.
pub async fn retry_while<T, F>(
    limit: Duration,
    mut backoff: Backoff,
    mut attempt: impl FnMut() -> F,
    mut again: impl FnMut(&Error, &Backoff) -> bool,
) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut cause = None;
    let attempts = async {
        loop {
            let e = match attempt().await {
                Err(e) if again(&e, &backoff) => e,
                outcome => return outcome,
            };
            backoff.wait(cause.insert(e)).await;
        }
    };
    let outcome = timeout(limit, attempts).await;
    let late = || ErrorKind::Unreachable.because(format!("the request timed out after {limit:?}"));
    outcome.map_err(|_| cause.unwrap_or_else(late))?
}
