//! Atomic sends and acknowledgments: "Transactions" in `docs/protocol/behaviour.md`.

mod messages;
mod names;

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::consume::{AckedConsumer, StagedOffset};
use crate::error::require;
use crate::net::Cluster;
use crate::protocol::TransactionRef;
use crate::queue::{ReservedJob, hold_jobs};
use crate::waiting::{millis, random};
use crate::{Code, Error, ErrorKind, GroupConsumer, Message, QueueMessage, Record, Result};
use messages::Messages;
use names::Name;
pub use names::Names;

/// These codes mean that the broker has ended a transaction on its own.
pub const RETIRED: [Code; 4] = [
    Code::INVALID_PRODUCER_EPOCH,
    Code::OUT_OF_ORDER_SEQUENCE,
    Code::UNKNOWN_TRANSACTION,
    Code::TRANSACTION_ABORTED,
];

/// Options for [`Client::transact_with`](crate::Client::transact_with).
#[derive(Clone, Debug, Default)]
pub struct TransactionOptions {
    /// How long the transaction may stay open after its first write reaches a broker, up to the
    /// broker's `transactions.timeout-max`. The default is 10 seconds. Writes are buffered, so the
    /// time usually starts when the closure returns.
    pub timeout: Option<Duration>,
}

/// The messages and acknowledgments of one call to [`Client::transact`](crate::Client::transact).
///
/// If a method fails, the transaction aborts even if the closure ignores the error. The error has
/// the code [`Code::TRANSACTION_ABORTED`], and [`Error::reason`] says why.
pub struct Transaction {
    cluster: Arc<Cluster>,
    id: u64,
    timeout_ms: u32,
    failure: Option<Error>,
    /// Set from the first write until the transaction ends.
    name: Option<Name>,
    messages: Messages,
    jobs: Vec<ReservedJob>,
    offsets: Vec<StagedOffset>,
    consumers: Vec<AckedConsumer>,
}

impl Transaction {
    /// Adds a message, which is partitioned as a [`Producer`](crate::Producer) would.
    ///
    /// Messages are buffered until the closure returns. If a batch fills up (256 KiB), this call
    /// first writes the buffered messages and waits for the broker. From then on, consumers of
    /// those partitions wait for the transaction to end. Canceling this call aborts the transaction.
    ///
    /// A message cannot be delayed. It can have an ID only if the topic's `dedup.window.ms` is 0.
    pub async fn send(&mut self, message: Message<'_>) -> Result<()> {
        self.check(Ok(()))?;
        // This failure remains if the future is dropped, perhaps in the middle of a write.
        self.failure = Some(aborted(ErrorKind::Invalid.because("a send was canceled")));
        let added = self.add(message, None).await;
        self.failure = None;
        self.check(added)
    }

    /// Acknowledges a job if the transaction commits. Call it before anything that can fail.
    ///
    /// After a commit, the job is settled and can be dropped. Otherwise it is unsettled again: drop
    /// it to retry it, settle it yourself, or pass it to another transaction.
    ///
    /// If you nack, reject, release or snooze the job before the closure returns, that outcome
    /// applies, and the transaction aborts. Dropping the job does not abort it.
    pub fn ack(&mut self, job: &QueueMessage) -> Result<()> {
        let reserved = job.reserve(self.id, &mut self.jobs);
        self.check(reserved.and(self.require_own(job.cluster())))
    }

    /// Finishes a record if the transaction commits. `consumer` must be the one that delivered it.
    /// The transaction aborts with the reason [`ErrorKind::Unfinished`] if an earlier record of the
    /// partition has no ack.
    ///
    /// Call it before anything that can fail, and process each partition in order, one transaction
    /// at a time. After an abort, the consumer's next read returns to the first unfinished record, so
    /// discard the records that you still have. Before that read you may retry the record, or `seek`
    /// past it.
    pub fn ack_record(&mut self, consumer: &GroupConsumer, record: &Record) -> Result<()> {
        consumer.add_to(&mut self.consumers);
        let own = self.require_own(consumer.cluster());
        let staged = own.and_then(|()| consumer.stage(self.id, record, &mut self.offsets));
        self.check(staged)
    }

    pub(crate) fn new(cluster: &Arc<Cluster>, options: TransactionOptions) -> Self {
        let timeout_ms = options.timeout.map(millis);
        let failure = (timeout_ms == Some(0)).then(|| {
            let code = ErrorKind::Refused(Code::INVALID_TIMEOUT);
            aborted(code.because("the transaction timeout must be at least 1 ms"))
        });
        Self {
            cluster: cluster.clone(),
            id: random(),
            timeout_ms: timeout_ms.unwrap_or(0),
            failure,
            name: None,
            messages: Messages::default(),
            jobs: Vec::new(),
            offsets: Vec::new(),
            consumers: Vec::new(),
        }
    }

    /// Takes a name for writes that the caller makes itself. The transaction is then never repeated
    /// under another name, which would not have those writes.
    pub(crate) async fn begin_now(&mut self) -> Result<TransactionRef> {
        self.messages.flushed = true;
        Ok(self.write(false).await?.reference().clone())
    }

    /// Adds a job that only one queue group receives.
    pub(crate) async fn replay(&mut self, message: Message<'_>, group: &str) -> Result<()> {
        self.add(message, Some(group)).await
    }

    fn require_own(&self, cluster: &Arc<Cluster>) -> Result<()> {
        let text = "the consumer belongs to another client; start the transaction with that client";
        require(Arc::ptr_eq(cluster, &self.cluster), text)
    }

    /// Remembers the first failure and returns it.
    fn check(&mut self, result: Result<()>) -> Result<()> {
        if let Err(e) = result {
            self.failure.get_or_insert_with(|| aborted(e));
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    async fn add(&mut self, mut message: Message<'_>, group: Option<&str>) -> Result<()> {
        let partition = self.messages.prepare(&self.cluster, &mut message).await?;
        message.headers.extend(group.map(|g| ("mq-group".into(), Some(g.to_owned().into()))));
        while !self.messages.add(&partition, &message) {
            self.write(false).await?;
            self.messages.discard_written();
        }
        Ok(())
    }

    /// Writes the buffered batches in parallel. The last write includes the jobs and offsets.
    async fn write(&mut self, last: bool) -> Result<&mut Name> {
        let name = match self.name.take() {
            Some(name) => name,
            None => Name::take(&self.cluster, self.timeout_ms).await?,
        };
        let (name, mut writes) = (self.name.insert(name), JoinSet::new());
        if last {
            hold_jobs(&self.cluster, &self.jobs, name.reference(), &mut writes)?;
        }
        self.messages.write(&self.cluster, name.reference(), &mut writes);
        if last {
            for offset in &self.offsets {
                writes.spawn(offset.clone().write(self.cluster.clone(), name.reference().clone()));
            }
        }
        while let Some(done) = writes.join_next().await {
            done.map_err(|e| ErrorKind::Closed.because(e))??;
        }
        Ok(name)
    }

    pub(crate) async fn commit(mut self) -> Result<()> {
        let mut result = self.check(Ok(()));
        for offset in &mut self.offsets {
            if result.is_ok() {
                result = offset.prepare().await.map_err(aborted);
            }
        }
        let empty = self.messages.is_empty() && self.jobs.is_empty() && self.offsets.is_empty();
        if result.is_ok() && (!empty || self.name.is_some()) {
            result = self.write_and_commit().await;
            // If all messages are still in memory, write them again under a new name. That does not
            // work with jobs, because the abort has ended their leases.
            let repeatable = !self.messages.flushed && self.jobs.is_empty() && !self.in_doubt();
            if repeatable && result.as_ref().is_err_and(|e| RETIRED.contains(&e.code())) {
                self.abort().await;
                result = self.write_and_commit().await;
            }
            result = result.map_err(if self.in_doubt() { unknown } else { aborted });
        }
        let in_doubt = self.in_doubt();
        if in_doubt {
            self.name = None;
        }
        self.abort().await; // does nothing after a commit, which has returned the name
        self.report(&result, in_doubt);
        result
    }

    async fn write_and_commit(&mut self) -> Result<()> {
        self.write(true).await?.commit().await?;
        if let Some(name) = self.name.take() {
            name.give_back();
        }
        Ok(())
    }

    /// Returns whether a commit was sent and may have taken effect.
    fn in_doubt(&self) -> bool {
        self.name.as_ref().is_some_and(Name::in_doubt)
    }

    /// Asks the broker to discard what was written, if anything.
    pub(crate) async fn abort(&mut self) {
        if let Some(name) = &self.name {
            name.abort().await;
        }
        self.name = None;
    }

    /// Passes the outcome to the interceptors, jobs and consumers.
    fn report(&mut self, result: &Result<()>, in_doubt: bool) {
        self.messages.report(result);
        self.jobs.drain(..).for_each(|job| job.end(result));
        self.offsets.drain(..).for_each(|offset| offset.end(result.is_ok(), in_doubt));
        let consumers = self.consumers.drain(..);
        if result.is_err() && !in_doubt {
            consumers.for_each(AckedConsumer::rewind_unprocessed);
        }
    }
}

/// Aborts a transaction whose closure failed or panicked, or whose future was dropped. An abort has
/// no effect if a commit reached the broker first.
impl Drop for Transaction {
    fn drop(&mut self) {
        let in_doubt = self.in_doubt();
        if let Some(name) = self.name.take() {
            self.cluster.runtime.spawn(async move { name.abort().await });
        }
        let cause = ErrorKind::Closed.because("its closure failed or its future was dropped");
        let failure = self.failure.take();
        let e = if in_doubt { unknown(cause) } else { failure.unwrap_or_else(|| aborted(cause)) };
        self.report(&Err(e), in_doubt);
    }
}

fn aborted(reason: Error) -> Error {
    let text = format!("the transaction was aborted: {reason}");
    ErrorKind::Refused(Code::TRANSACTION_ABORTED).because(text).caused_by(reason)
}

fn unknown(reason: Error) -> Error {
    let text = format!("the transaction may or may not have committed: {reason}");
    ErrorKind::OutcomeUnknown.because(text).caused_by(reason)
}
