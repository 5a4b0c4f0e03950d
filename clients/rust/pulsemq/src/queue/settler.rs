//! Telling the leader of one partition what became of leased records.

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::error::check;
use crate::lifetime::OnShutdown;
use crate::net::{Answer, Cluster, Place, Role};
use crate::protocol::{LeaseResponse, SettleRequest, SettledRange};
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

#[derive(Default)]
pub struct State {
    pub busy: bool,
    /// What has to be answered first.
    pub after: Option<Answer<LeaseResponse>>,
    waiting: Vec<(SettledRange, Done)>,
}

/// Has one SETTLE unanswered at a time, with all the outcomes that have gathered.
pub struct Settler {
    pub cluster: Arc<Cluster>,
    pub group: String,
    pub member_id: String,
    pub place: Place,
    pub state: Watched<State>,
}

impl Settler {
    pub fn add(self: &Arc<Self>, range: SettledRange) -> oneshot::Receiver<Result<()>> {
        let (mut state, (done, answer)) = (self.state.lock(), oneshot::channel());
        state.waiting.push((range, done));
        if !std::mem::replace(&mut state.busy, true) {
            drop(state);
            let (settler, orphan) = (self.clone(), self.clone());
            let shutdown = OnShutdown::new(move |e| {
                for (_, done) in orphan.state.update(std::mem::take).waiting {
                    _ = done.send(Err(e.clone()));
                }
            });
            self.cluster.runtime.spawn(async move {
                settler.run().await;
                shutdown.disarm();
            });
        }
        answer
    }

    pub async fn idle(&self) {
        self.state.until(|state| !state.busy).await;
    }

    async fn run(self: Arc<Self>) {
        while let Some((ranges, waiters)) = self.state.update(State::take) {
            let after = self.state.lock().after.take();
            if let Some(answer) = after {
                _ = answer.await;
            }
            let (topic_id, partition) = self.place.key();
            let (group, member_id) = (self.group.clone(), self.member_id.clone());
            let request = SettleRequest {
                group,
                member_id,
                topic_id,
                partition,
                ranges,
                ..Default::default()
            };
            let results = self.settle(request).await;
            for (result, waiters) in results.into_iter().zip(waiters) {
                let unheard =
                    waiters.into_iter().filter_map(|w| w.send(result.clone()).err()).count();
                if let (Err(e), 1..) = (result, unheard) {
                    log::warn!(
                        "{e}; group {:?} cannot confirm job outcomes (count: {unheard})",
                        self.group
                    );
                }
            }
        }
    }

    /// Returns each range's result. One invalid range fails a whole request, so the ranges are then
    /// sent one at a time.
    async fn settle(&self, mut request: SettleRequest) -> Vec<Result<()>> {
        let mut results = self.send_with_retries(&request).await;
        let invalid = |e: &Error| matches!(e.code(), Code::INVALID_REQUEST | Code::INVALID_TIMEOUT);
        if results.len() > 1 && results.iter().all(|result| result.as_ref().is_err_and(invalid)) {
            results.clear();
            for range in std::mem::take(&mut request.ranges) {
                request.ranges = vec![range];
                results.extend(self.send_with_retries(&request).await);
            }
        }
        results
    }

    async fn send_with_retries(&self, request: &SettleRequest) -> Vec<Result<()>> {
        let (limit, send) = (self.cluster.options().request_timeout, || self.send(request));
        let results =
            retry_while(limit, Backoff::RETRY, send, |e, _| self.cluster.retries(e)).await;
        results.unwrap_or_else(|e| vec![Err(e); request.ranges.len()])
    }

    async fn send(&self, request: &SettleRequest) -> Result<Vec<Result<()>>> {
        match self.cluster.with_leader(Role::Consume, &self.place, |live| live.ask(request)).await {
            Ok(answer) => Ok(answer.ranges.iter().map(|range| check(&range.error)).collect()),
            Err(e) if AGAIN.contains(&e.code()) => Err(e),
            Err(e) => Ok(vec![Err(e); request.ranges.len()]),
        }
    }
}

impl State {
    /// Joins neighbours with one outcome. A record's second one waits for the next request.
    fn take(&mut self) -> Option<(Vec<SettledRange>, Vec<Vec<Done>>)> {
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
        self.busy = !runs.is_empty();
        self.busy.then(|| runs.into_iter().unzip())
    }
}
