//! Telling the leader of one partition what became of leased records.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::error::check;
use crate::lifetime::OnShutdown;
use crate::net::{Answer, Cluster, Connection, Place, Role};
use crate::protocol::{Failure, LeaseResponse, SettleRequest, SettledRange, Settlement};
use crate::waiting::{Backoff, Watched, retry_while};
use crate::{Code, Error, Result};

pub const RANGES_MAX: usize = 1024;

/// After these the outcomes go again, to whoever leads then. NONE is a connection that has ended.
const AGAIN: [Code; 6] = [
    Code::NONE,
    Code::OVERLOADED,
    Code::NOT_LEADER,
    Code::PARTITION_UNAVAILABLE,
    Code::SHUTTING_DOWN,
    Code::UNAUTHENTICATED, // only with a token
];

type Done = oneshot::Sender<Result<()>>;

/// The outcomes of one request.
struct Outcomes {
    ranges: Vec<SettledRange>,
    waiters: Vec<Vec<Done>>,
    deferrable: bool,
}

#[derive(Default)]
pub struct State {
    running: bool,
    /// A deferrable request is in flight.
    deferring: bool,
    /// The waiting outcomes must not be deferred.
    urgent: bool,
    stopped: bool,
    /// New credit waits for the outcomes, so none is deferrable.
    pub resuming: bool,
    /// How long the broker took to confirm the last decline, until the pace has taken it.
    pub decline_took: Option<Duration>,
    /// What has to be answered first.
    after: Option<Answer<LeaseResponse>>,
    waiting: Vec<(SettledRange, Done)>,
}

/// Keeps one SETTLE in flight, with all the outcomes that have accumulated.
///
/// A request with only automatic acks is deferrable. The broker may hold it, so any other outcome
/// is sent in a second request instead of waiting for it.
pub struct Settler {
    pub cluster: Arc<Cluster>,
    pub group: String,
    pub member_id: String,
    pub place: Place,
    pub state: Watched<State>,
}

impl Settler {
    pub fn add(self: &Arc<Self>, range: SettledRange) -> oneshot::Receiver<Result<()>> {
        self.enqueue(range, false)
    }

    pub fn enqueue(
        self: &Arc<Self>,
        range: SettledRange,
        deferrable: bool,
    ) -> oneshot::Receiver<Result<()>> {
        let (mut state, (done, answer)) = (self.state.lock(), oneshot::channel());
        state.waiting.push((range, done));
        state.urgent |= !deferrable || state.stopped;
        if state.start() {
            drop(state);
            self.spawn(self.clone().run());
        }
        answer
    }

    /// Sends the remaining outcomes right after the partition's removal, and defers no more.
    pub fn stop(self: &Arc<Self>, removal: Answer<LeaseResponse>) {
        let mut state = self.state.lock();
        (state.after, state.stopped) = (Some(removal), true);
        state.urgent = !state.waiting.is_empty();
        if state.start() {
            drop(state);
            self.spawn(self.clone().run());
        }
    }

    pub async fn idle(&self) {
        self.state.until(|state| !state.busy()).await;
    }

    /// Starts a task that fails the waiting outcomes if the runtime shuts down.
    fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let orphan = self.clone();
        let shutdown = OnShutdown::new(move |e| {
            for (_, done) in orphan.state.update(std::mem::take).waiting {
                _ = done.send(Err(e.clone()));
            }
        });
        self.cluster.runtime.spawn(async move {
            task.await;
            shutdown.disarm();
        });
    }

    async fn run(self: Arc<Self>) {
        while let Some(outcomes) = self.state.update(State::take) {
            let after = self.state.lock().after.take();
            if let Some(answer) = after {
                _ = answer.await;
            }
            if outcomes.deferrable {
                self.defer(outcomes);
            } else {
                self.complete(outcomes).await;
            }
        }
    }

    fn defer(self: &Arc<Self>, acks: Outcomes) {
        let settler = self.clone();
        self.spawn(async move {
            settler.complete(acks).await;
            let more = settler.state.update(|state| {
                state.deferring = false;
                state.start()
            });
            if more {
                settler.run().await;
            }
        });
    }

    /// Sends outcomes, and reports their results.
    async fn complete(&self, Outcomes { ranges, waiters, deferrable }: Outcomes) {
        let (topic_id, partition) = self.place.key();
        let (group, member_id) = (self.group.clone(), self.member_id.clone());
        let request = SettleRequest {
            group,
            member_id,
            topic_id,
            partition,
            ranges,
            deferrable,
            ..Default::default()
        };
        let decline = request.ranges.iter().position(|range| range.outcome == Settlement::DECLINE);
        let decline = decline.map(|index| (index, Instant::now()));
        let results = self.settle(request).await;
        if let Some((index, sent)) = decline
            && results.get(index).is_some_and(Result::is_ok)
        {
            self.state.lock().decline_took = Some(sent.elapsed());
        }
        for (result, waiters) in results.into_iter().zip(waiters) {
            let unheard = waiters.into_iter().filter_map(|w| w.send(result.clone()).err()).count();
            if let (Err(e), 1..) = (result, unheard) {
                log::warn!(
                    "{e}; group {:?} cannot confirm job outcomes (count: {unheard})",
                    self.group
                );
            }
        }
    }

    /// Returns each range's result. One invalid range fails a whole request, so the ranges are then
    /// sent one at a time.
    async fn settle(&self, mut request: SettleRequest) -> Vec<Result<()>> {
        let maybe_stored = AtomicBool::new(false);
        let mut results = self.send_with_retries(&request, &maybe_stored).await;
        if results.len() > 1 && results.iter().all(|result| result.as_ref().is_err_and(invalid)) {
            results.clear();
            for range in std::mem::take(&mut request.ranges) {
                request.ranges = vec![range];
                let maybe_stored = AtomicBool::new(maybe_stored.load(Relaxed));
                results.extend(self.send_with_retries(&request, &maybe_stored).await);
            }
        }
        results
    }

    async fn send_with_retries(
        &self,
        request: &SettleRequest,
        maybe_stored: &AtomicBool,
    ) -> Vec<Result<()>> {
        let limit = self.cluster.options().request_timeout;
        let send = || self.send(request, maybe_stored);
        let results =
            retry_while(limit, Backoff::RETRY, send, |e, _| self.cluster.retries(e)).await;
        results.unwrap_or_else(|e| vec![Err(e); request.ranges.len()])
    }

    /// Sends the request once. Sets `maybe_stored` if it fails but may have taken effect.
    async fn send(
        &self,
        request: &SettleRequest,
        maybe_stored: &AtomicBool,
    ) -> Result<Vec<Result<()>>> {
        let resent = maybe_stored.load(Relaxed);
        let ask = |live: Arc<Connection>| async move {
            let answer = if request.deferrable && (resent || self.state.lock().resuming) {
                live.ask(&SettleRequest { deferrable: false, ..request.clone() })
            } else {
                live.ask(request)
            };
            answer.await.inspect_err(|e| {
                maybe_stored.fetch_or(e.code() != Code::OVERLOADED && !invalid(e), Relaxed);
            })
        };
        match self.cluster.with_leader(Role::Consume, &self.place, ask).await {
            Ok(answer) => {
                let results = request.ranges.iter().zip(&answer.ranges);
                Ok(results.map(|(sent, result)| result_of(sent, &result.error, resent)).collect())
            }
            Err(e) if AGAIN.contains(&e.code()) => Err(e),
            Err(e) => Ok(vec![Err(e); request.ranges.len()]),
        }
    }
}

fn invalid(e: &Error) -> bool {
    matches!(e.code(), Code::INVALID_REQUEST | Code::INVALID_TIMEOUT)
}

/// The broker also returns LEASE_LOST for an outcome that it has already stored.
fn result_of(sent: &SettledRange, failure: &Failure, maybe_stored: bool) -> Result<()> {
    if !maybe_stored || failure.code != Code::LEASE_LOST || sent.outcome == Settlement::EXTEND {
        return check(failure);
    }
    let text = format!(
        "the outcome for offsets [{}, {}) may have been stored: it was resent after a connection \
         loss or a leader change, and the job was already settled or delivered again",
        sent.base_offset, sent.next_offset
    );
    let mut error = Error::from(Failure { text, ..failure.clone() });
    error.maybe_settled = true;
    Err(error)
}

impl State {
    pub fn busy(&self) -> bool {
        self.running || self.deferring
    }

    fn due(&self) -> bool {
        !self.waiting.is_empty() && (self.urgent || !self.deferring)
    }

    /// Returns whether the caller must run the loop that sends the waiting outcomes.
    fn start(&mut self) -> bool {
        self.due() && !std::mem::replace(&mut self.running, true)
    }

    /// Joins neighbours with one outcome. A record's second one waits for the next request.
    fn take(&mut self) -> Option<Outcomes> {
        self.running = self.due();
        if !self.running {
            return None;
        }
        let alike = |a: &SettledRange, b: &SettledRange| {
            (a.attempt, a.outcome, a.delay_ms) == (b.attempt, b.outcome, b.delay_ms)
                // `==` calls memcmp, which is slow for empty strings on CPUs with AVX-512.
                && a.reason.bytes().eq(b.reason.bytes())
        };
        let mut runs: Vec<(SettledRange, Vec<Done>)> = Vec::new();
        self.waiting.sort_by_key(|(range, _)| range.base_offset);
        for (next, done) in std::mem::take(&mut self.waiting) {
            let full = runs.len() == RANGES_MAX;
            match runs.last_mut() {
                Some((last, _)) if full || next.base_offset < last.next_offset => {
                    self.waiting.push((next, done))
                }
                Some((last, all)) if next.base_offset == last.next_offset && alike(last, &next) => {
                    last.next_offset = next.next_offset;
                    all.push(done);
                }
                _ => runs.push((next, vec![done])),
            }
        }
        let deferrable = !self.urgent && !self.stopped;
        self.deferring |= deferrable;
        self.urgent &= !self.waiting.is_empty();
        let (ranges, waiters) = runs.into_iter().unzip();
        Some(Outcomes { ranges, waiters, deferrable })
    }
}
