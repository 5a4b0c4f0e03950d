//! Running a handler for a group's messages: "Group handlers" in `docs/protocol/behaviour.md`.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Poll};

use tokio::time::Instant;

use super::GroupConsumer;
use super::calls::Call;
use super::group::Group;
use super::state::State;
use crate::error::require;
use crate::queue::Scopes;
use crate::waiting::Guard;
use crate::{Deserializer, Error, PayloadError, Record, Result};

/// The most calls that may wait for their sends. The loop then starts no more until one has ended.
/// A producer keeps up to 40,960 messages in flight per partition, and a lower limit would starve it.
const WAITING_CALLS_MAX: usize = 131_072;

impl GroupConsumer {
    /// Runs a handler for each message until the consumer is closed. A message is finished only
    /// when its handler returns `Ok`.
    ///
    /// The message also waits for the sends that its handler has [submitted](crate::Producer::submit),
    /// while the next call starts. If one fails, so does the call, unless the handler has received
    /// the error before it returned. A task that the handler spawns is not part of the call.
    ///
    /// Each partition's messages are handled in order, and several partitions can
    /// [run at a time](Self::with_concurrency). A rebalance or a close waits for the running calls,
    /// so a handler must not await [`close`](Self::close). A call is canceled if its partition is
    /// lost, a close reaches its deadline, or you drop this future. Its message is then redelivered.
    ///
    /// A rebalance waits for three quarters of the `rebalance_timeout`, or 45 seconds by default. If a
    /// call outlasts the `poll_interval`, the consumer cancels it, leaves its group and rejoins.
    ///
    /// # Errors
    ///
    /// If a handler fails or panics, this method waits for the other calls and returns
    /// [`ErrorKind::Handler`](crate::ErrorKind::Handler). The consumer stays open, and delivers that
    /// message again. Close it to commit the finished messages.
    ///
    /// It also fails if the consumer cannot continue, or a partition needs a seek, or an earlier
    /// read has no ack. Temporary errors, gaps and deleted topics are only logged.
    pub async fn handle<F, E>(&self, mut handler: impl FnMut(Record) -> F) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<PayloadError>,
    {
        self.run(1, |mut batch| Ok(handler(batch.remove(0)))).await
    }

    /// Like [`handle`](Self::handle), but deserializes each message first. A message that cannot be
    /// deserialized counts as a failure of the handler.
    pub async fn handle_typed<T, F, E>(
        &self,
        format: impl Deserializer<T>,
        mut handler: impl FnMut(T, Record) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<PayloadError>,
    {
        self.run(1, move |mut batch| Ok(handler(batch[0].decode(&format)?, batch.remove(0)))).await
    }

    /// Like [`handle`](Self::handle), but passes up to `batch_size` messages of one partition. A
    /// batch is never empty, and doesn't wait to fill. After a failure, all of it is redelivered.
    pub async fn handle_batches<F, E>(
        &self,
        batch_size: usize,
        mut handler: impl FnMut(Vec<Record>) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<PayloadError>,
    {
        require(batch_size > 0, "batch_size must be greater than 0")?;
        self.run(batch_size, |batch| Ok(handler(batch))).await
    }

    /// `start` fails only if it cannot decode a message.
    async fn run<F, E>(
        &self,
        batch_size: usize,
        mut start: impl FnMut(Vec<Record>) -> Result<F>,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<PayloadError>,
    {
        let (group, cluster) = (&*self.group, self.cluster());
        let concurrency = group.state().lock().calls.concurrency;
        require(concurrency > 0, "concurrency must be greater than 0")?;
        let mut dispatcher = Dispatcher::new(group, batch_size)?;
        while let Some((call, batch)) = dispatcher.next().await? {
            batch.iter().for_each(|record| cluster.received(record, Some(&group.name)));
            let scopes = Scopes::new(cluster, &batch[0], &group.name);
            let started = catch_panic(|| scopes.call(|| start(batch)));
            let running = async move {
                // Each async function that owned the handler's future would double its size.
                let mut work = pin!(async { started??.await.map_err(Into::into) });
                let poll = |cx: &mut Context<'_>| {
                    let polled = scopes.call(|| catch_panic(|| work.as_mut().poll(cx)));
                    polled.unwrap_or_else(|e| Poll::Ready(Err(e))).map(|ended| scopes.report(ended))
                };
                call.run(poll_fn(poll)).await;
            };
            if concurrency == 1 {
                running.await; // switching tasks would take longer than a quick call
            } else {
                tokio::spawn(running);
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }
}

fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, PayloadError> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| "the handler panicked".into())
}

/// Chooses the calls of one handler loop. Dropping it cancels those that are running.
struct Dispatcher<'a> {
    group: &'a Group,
    batch_size: usize,
}

/// The next call and its records, or `None` once the consumer is closed.
type Next = Result<Option<(Call, Vec<Record>)>>;

impl<'a> Dispatcher<'a> {
    fn new(group: &'a Group, batch_size: usize) -> Result<Self> {
        let state = &mut group.state().lock();
        require(!state.calls.looping, "the consumer already has a running handler")?;
        let open = state.first_unacked("before handle", |_, p| p.waiting_calls == 0);
        if let Some(e) = state.dropped.take().or(open) {
            return Err(group.reader.fail_unfinished(state, e));
        }
        (state.calls.looping, state.calls.failure) = (true, None);
        (state.at_hand, state.last_read, state.exits.for_commit) = (None, None, None);
        Ok(Self { group, batch_size })
    }

    async fn next(&mut self) -> Next {
        self.group.state().wait(|state| self.try_next(state)).await
    }

    fn try_next(&mut self, state: &mut Guard<'_, State>) -> Option<Next> {
        let (reader, now) = (&self.group.reader, Instant::now());
        state.away_since = None;
        while state.calls.failure.is_none() && !state.closed {
            if state.calls.count() >= state.calls.concurrency
                || state.calls.waiting >= WAITING_CALLS_MAX
            {
                return None;
            }
            match reader.take(state, Some(now)) {
                Some(Ok(first)) => return Some(Ok(Some(self.start_call(state, first, now)))),
                Some(Err(e)) if needs_decision(&e) => state.calls.failure = Some(e),
                Some(Err(e)) if is_gap(&e) => log::warn!("{e}"),
                Some(Err(_)) => {} // already logged
                None => return None,
            }
        }
        if state.calls.count() + state.calls.waiting > 0 && !state.left {
            return None;
        }
        Some(state.calls.failure.take().or(state.failure.clone()).map_or(Ok(None), Err))
    }

    fn start_call(&self, state: &mut State, first: Record, now: Instant) -> (Call, Vec<Record>) {
        let id = state.at_hand.take().expect("a record was just taken").id;
        let mut batch = vec![first];
        state.fill_batch(id, &mut batch, self.batch_size);
        (Call::start(&self.group.reader, state, id, &batch[0], now), batch)
    }
}

impl Drop for Dispatcher<'_> {
    fn drop(&mut self) {
        self.group.state().update(|state| {
            (state.calls.looping, state.away_since) = (false, Some(Instant::now()));
            state.calls.cancel_all();
        });
    }
}

fn is_gap(e: &Error) -> bool {
    e.notice().is_some_and(|notice| notice.goes_on_at.is_some())
}

fn needs_decision(e: &Error) -> bool {
    !(e.temporary() || e.topic_gone() || is_gap(e))
}
