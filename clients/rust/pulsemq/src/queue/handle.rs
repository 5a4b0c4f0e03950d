//! Running a handler for each job.

use std::any::Any;
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::fmt::Display;
use std::iter::successors;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use tokio::time::{Instant, sleep};

use super::leases::TICK;
use super::message::{REASON_BYTES_MAX, cut};
use super::{JobError, QueueConsumer, QueueMessage, Scopes};
use crate::produce::Sends;
use crate::protocol::Settlement;
use crate::{Admin, Deserializer, Error, Record, Result};

/// How long a job waits for a worker that can decode it.
const UNDECODABLE_SNOOZE: Duration = Duration::from_secs(60);
const SOURCES_MAX: usize = 16;

/// The most jobs that may wait for their sends. The worker then starts no more until one has ended.
const SENDING_MAX: usize = 1024;

/// A running handler, or one that has returned and waits for its sends.
struct Call<J> {
    job: J,
    start: Instant,
    task: AbortHandle,
    has_returned: bool,
}

/// The running handlers. Their jobs are released if `handle` is canceled.
struct Running<J: Borrow<QueueMessage>>(BTreeMap<Id, Call<J>>);

impl<J: Borrow<QueueMessage>> Running<J> {
    /// Cancels the handlers that have outlasted a limit and their lease. Returns when to check again.
    fn cancel_overdue(&self, limit: Duration) -> Duration {
        let mut next = limit;
        // No retry would repeat the rest of the work on a job that is already acked.
        for call in self.0.values().filter(|call| !call.job.borrow().is_committed()) {
            let QueueMessage { queue, id, .. } = call.job.borrow();
            let mut left = limit.saturating_sub(call.start.elapsed());
            if left.is_zero() {
                left = queue.leases.lock().lease_left(*id);
            }
            match left {
                Duration::ZERO => call.task.abort(),
                left => next = next.min(left),
            }
        }
        next.max(TICK)
    }
}

impl<J: Borrow<QueueMessage>> Drop for Running<J> {
    fn drop(&mut self) {
        for Call { job, .. } in self.0.values() {
            job.borrow().settle(Settlement::RELEASE, Duration::ZERO, "");
        }
    }
}

impl QueueConsumer {
    /// Runs a handler for each job, on up to `concurrency` tasks, until the worker is closed.
    ///
    /// A job is acked if its handler returns `Ok`, and retried if it returns an error or panics.
    /// Canceling this call aborts the handlers and releases their jobs without counting an attempt.
    /// A close that reaches its deadline does the same.
    /// To reject or snooze a job, return a [`JobError`].
    ///
    /// The broker keeps a job's last error. To include the error's sources, return a `JobError`, a
    /// `Box<dyn Error>`, an `io::Error` or an `anyhow::Error`.
    ///
    /// The ack also waits for the sends that the handler has [submitted](crate::Producer::submit),
    /// while the next job starts. If one fails, the job is retried, unless the handler has received
    /// the error before it returned. A task that the handler spawns is not part of the call.
    ///
    /// After [`handle_timeout`](crate::QueueOptions::handle_timeout), a job's lease is no longer
    /// extended. When that lease ends, the handler is canceled and its attempt fails. It is not
    /// canceled if its transaction has already acked the job, or while it blocks its thread.
    ///
    /// # Errors
    ///
    /// Fails if the worker cannot continue, for example because it may not join its group. The
    /// worker is then closed. A partition that a temporary error stops is logged and retried.
    pub async fn handle<F, E>(&self, mut handler: impl FnMut(Record) -> F) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        self.run(|job: &QueueMessage| Ok(handler(job.record.clone()))).await
    }

    /// Like [`handle`](Self::handle), but passes the job itself, so that the handler can read its
    /// attempt number, notice a [lost lease](QueueMessage::lost) or
    /// [ack it in a transaction](crate::Transaction::ack).
    ///
    /// If that transaction does not commit, the job is retried even if the handler returns `Ok`.
    pub async fn handle_jobs<F, E>(
        &self,
        mut handler: impl FnMut(Arc<QueueMessage>) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        self.run(|job: &Arc<QueueMessage>| Ok(handler(job.clone()))).await
    }

    /// Like [`handle`](Self::handle), but deserializes each job first.
    ///
    /// A job that cannot be deserialized is retried. After its final attempt, it is dead-lettered,
    /// or snoozed for a minute if the topic has no dead-letter topic.
    pub async fn handle_typed<T, F, E>(
        &self,
        format: impl Deserializer<T>,
        mut handler: impl FnMut(T, Record) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        self.run(move |job: &QueueMessage| Ok(handler(job.decode(&format)?, job.record.clone())))
            .await
    }

    /// `start` fails only if it cannot decode the job.
    async fn run<J, F, E>(&self, mut start: impl FnMut(&J) -> Result<F>) -> Result<()>
    where
        J: From<QueueMessage> + Borrow<QueueMessage> + Send + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let mut start = move |job: &J| -> Result<_> {
            let QueueMessage { queue, id, .. } = job.borrow();
            if let Some(lease) = queue.leases.lock().lease(*id) {
                lease.in_handler = true;
            }
            let scopes = Scopes::of(job.borrow());
            let work = scopes.report(scopes.call(|| start(job)))?;
            Ok(async move {
                let work = pin!(scopes.run(work));
                let (outcome, sends) = Sends::collect(work).await;
                match describe::<F, E>(outcome) {
                    snoozed @ Err(JobError::Snooze(_)) => (snoozed, sends),
                    outcome => (scopes.report(outcome), sends),
                }
            })
        };
        let (mut running, mut tasks, mut ended) = (Running(BTreeMap::new()), JoinSet::new(), None);
        let (limit, mut sending) = (self.handle_timeout(), 0);
        let (mut abandoned, mut check) = (pin!(self.abandoned()), pin!(sleep(limit)));
        loop {
            let wanted = ended.is_none()
                && tasks.len() - sending < self.concurrency()
                && sending < SENDING_MAX;
            tokio::select! {
                next = self.recv(), if wanted => match next.map(|job| job.map(J::from)) {
                    Some(Ok(job)) => match catch_unwind(AssertUnwindSafe(|| start(&job))) {
                        Ok(Ok(work)) => {
                            let task = tasks.spawn(work);
                            let call = Call { job, start: Instant::now(), task, has_returned: false };
                            running.0.insert(call.task.id(), call);
                        }
                        Ok(Err(e)) => _ = tokio::spawn(fail_undecodable(job, e)),
                        Err(_) => finish(job.borrow(), Err("the handler panicked".into())),
                    },
                    Some(Err(e)) if e.notice().is_some() => {} // already logged
                    Some(Err(e)) => {
                        self.stop_leasing();
                        ended = Some(Err(e));
                    }
                    None => ended = Some(Ok(())),
                },
                Some(done) = tasks.join_next_with_id() => {
                    let id = done.as_ref().map_or_else(JoinError::id, |(id, _)| *id);
                    let call = running.0.remove(&id).expect("every task has a job");
                    sending -= usize::from(call.has_returned);
                    let job = call.job.borrow();
                    match done.map(|(_, done)| done) {
                        Err(e) => finish(job, Err(describe_end(&e, limit))),
                        Ok((Ok(()), sends)) if !depends_on(job, &sends) => finish(job, Ok(())),
                        Ok((Ok(()), sends)) if call.has_returned => {
                            finish(job, sends.take_failure().map_or(Ok(()), |e| Err(e.into())));
                        }
                        Ok((Ok(()), sends)) => {
                            free_slot(job);
                            let task = tasks.spawn(wait_for(sends));
                            running.0.insert(task.id(), Call { task, has_returned: true, ..call });
                            sending += 1;
                        }
                        Ok((failure, _)) => finish(job, failure),
                    }
                }
                () = &mut check, if !tasks.is_empty() => check.set(sleep(running.cancel_overdue(limit))),
                () = &mut abandoned, if !wanted && !tasks.is_empty() => break,
                else => break,
            }
        }
        drop(tasks);
        // The close has logged these jobs, and has usually released them. Awaiting the broker's
        // response keeps its LEASE_LOST out of the log.
        for (_, Call { job, .. }) in std::mem::take(&mut running.0) {
            tokio::spawn(job.borrow().settle(Settlement::RELEASE, Duration::ZERO, ""));
        }
        if let Some(Err(_)) = ended {
            self.close().await;
        }
        ended.unwrap_or(Ok(()))
    }
}

/// Returns whether a handler's sends can still change its job's outcome. After a transaction has
/// decided it, their failures stay with the producer's flush.
fn depends_on(job: &QueueMessage, sends: &Sends) -> bool {
    !sends.have_succeeded() && !job.is_committed() && job.transaction_failure().is_none()
}

/// Lets the worker lease another job while this one waits for its sends.
fn free_slot(QueueMessage { queue, id, .. }: &QueueMessage) {
    let mut leases = queue.leases.lock();
    if leases.lease(*id).is_some() {
        leases.sending.insert(*id);
    }
    if leases.grant_due(&queue.options) {
        queue.room.notify_one();
    }
}

async fn wait_for(sends: Sends) -> (Result<(), JobError>, Sends) {
    sends.ended().await;
    (Ok(()), sends)
}

/// Returns why a handler's task has ended without an outcome.
fn describe_end(e: &JoinError, limit: Duration) -> JobError {
    if e.is_cancelled() {
        format!("the handler was canceled because it exceeded handle_timeout ({limit:?})").into()
    } else {
        e.to_string().into()
    }
}

/// Converts a handler's error. The reason for a retry has its sources instead of a stack trace.
fn describe<F, E>(outcome: Result<(), E>) -> Result<(), JobError>
where
    F: Future<Output = Result<(), E>> + 'static,
    E: Display,
{
    let Err(e) = &outcome else { return Ok(()) };
    let first_source = match error::<F, JobError>(&outcome) {
        Some(JobError::Reject(reason)) => return Err(JobError::Reject(reason.clone())),
        Some(JobError::Snooze(delay)) => return Err(JobError::Snooze(*delay)),
        Some(JobError::Retry(e)) => e.source(),
        None => source::<F>(&outcome),
    };
    // The alternate format makes anyhow and eyre print their sources.
    let mut reason = format!("{e:#}");
    let sources = successors(first_source, |&e| e.source());
    for (i, source) in sources.take(SOURCES_MAX).enumerate() {
        if i == 0 {
            reason = format!("{}\nStack trace:", cut(&reason, REASON_BYTES_MAX / 2));
        }
        reason += &format!("\nCaused by: {source}");
    }
    Err(reason.into())
}

/// Returns a handler's error if it has the type `E`.
fn error<F: Future + 'static, E: 'static>(outcome: &F::Output) -> Option<&E> {
    (outcome as &dyn Any).downcast_ref::<Result<(), E>>()?.as_ref().err()
}

/// Returns the source of an error. Handlers promise only `Display`, so this tries the usual types.
fn source<F: Future + 'static>(outcome: &F::Output) -> Option<&(dyn StdError + 'static)> {
    (error::<F, Box<dyn StdError + Send + Sync>>(outcome).and_then(|e| e.source()))
        .or_else(|| error::<F, Box<dyn StdError>>(outcome)?.source())
        .or_else(|| error::<F, std::io::Error>(outcome)?.source())
}

/// Settles a job whose handler has ended.
fn finish(job: &QueueMessage, outcome: Result<(), JobError>) {
    match outcome.err().or_else(|| job.transaction_failure().map(JobError::from)) {
        None => job.ack_automatically(),
        Some(JobError::Snooze(delay)) => job.postpone(delay),
        Some(JobError::Reject(reason)) => {
            log::warn!("a job of topic {:?} was rejected: {reason}", job.topic);
            job.settle(Settlement::REJECT, Duration::ZERO, &reason)
        }
        Some(JobError::Retry(reason)) => {
            log::warn!("a job of topic {:?} failed: {reason}", job.topic);
            job.settle(Settlement::NACK, Duration::ZERO, &reason.to_string())
        }
    };
}

/// Nacks a job, unless the group would then skip it.
async fn fail_undecodable(job: impl Borrow<QueueMessage>, error: Error) {
    log::warn!("{error}");
    let job = job.borrow();
    let admin = Admin(job.queue.cluster.clone());
    if job.is_last() && !has_dead_letter_topic(&admin, &job.queue.group, &job.topic).await {
        return drop(job.settle(Settlement::RELEASE, UNDECODABLE_SNOOZE, ""));
    }
    drop(job.settle(Settlement::NACK, Duration::ZERO, &error.to_string()));
}

/// Returns whether a group is known to dead-letter the failed jobs of a topic.
async fn has_dead_letter_topic(admin: &Admin, group: &str, topic: &str) -> bool {
    let own = match admin.queue_config(group).await {
        Ok(mut settings) => settings.remove("dead.letter.topic"),
        Err(_) => return false,
    };
    if let Some(own) = own.filter(|own| own != "@topic" && own != topic) {
        return !own.is_empty();
    }
    let settings = admin.describe_topic(topic).await.unwrap_or_default().configs;
    settings.iter().any(|s| s.key == "dead.letter.topic" && !s.value.is_empty())
}
