//! A client's transactional IDs, and the requests to their coordinators.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::net::{Cluster, Connection, Role};
use crate::protocol::{EndTransactionRequest, InitTransactionRequest, TransactionRef};
use crate::records::partition_for;
use crate::waiting::{Watched, random, retry};
use crate::{Code, ErrorKind, Result};

const TOPIC: &str = "__pulsemq.transactions";

/// The limit for the names in use, and also for the idle ones.
const NAMES_MAX: usize = 256;

/// A broker forgets an idle name after an hour.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// If an abort takes longer, the broker aborts the transaction when its timeout expires.
const ABORT_WAIT: Duration = Duration::from_secs(2);

/// A client's pool of names.
pub struct Names {
    permits: Arc<Semaphore>,
    idle: Watched<VecDeque<Registration>>, // least recently used first
}

struct Registration {
    reference: TransactionRef,
    timeout_ms: u32,
    /// The name becomes invalid when this connection closes.
    live: Arc<Connection>,
    used: Instant,
}

impl Default for Names {
    fn default() -> Self {
        Self { permits: Semaphore::new(NAMES_MAX).into(), idle: Watched::default() }
    }
}

impl Names {
    /// Fails the transactions that are waiting for a name.
    pub fn close(&self) {
        self.permits.close();
    }

    fn reuse(&self, timeout_ms: u32) -> Option<Registration> {
        let mut idle = self.idle.lock();
        loop {
            let index = idle.iter().rposition(|name| name.timeout_ms == timeout_ms)?;
            let name = idle.remove(index)?;
            if name.live.is_open() && name.used.elapsed() < IDLE_MAX {
                return Some(name);
            }
        }
    }
}

/// A name that a transaction is using. It is never used again unless it is given back.
pub struct Name {
    cluster: Arc<Cluster>,
    registration: Registration,
    /// The commit attempts that may have taken effect.
    commits: AtomicU32,
    _permit: OwnedSemaphorePermit,
}

impl Name {
    pub async fn take(cluster: &Arc<Cluster>, timeout_ms: u32) -> Result<Self> {
        let permit = cluster.names.permits.clone().acquire_owned().await;
        let permit = permit.map_err(|_| ErrorKind::Closed.because("the client is closed"))?;
        let limit = cluster.options().request_timeout;
        let registration = match cluster.names.reuse(timeout_ms) {
            Some(idle) => idle,
            None => retry(limit, || register(cluster, timeout_ms)).await?,
        };
        Ok(Self { cluster: cluster.clone(), registration, commits: 0.into(), _permit: permit })
    }

    /// Returns the name to the pool after a commit.
    pub fn give_back(self) {
        let mut idle = self.cluster.names.idle.lock();
        if idle.len() == NAMES_MAX {
            idle.pop_front();
        }
        idle.push_back(Registration { used: Instant::now(), ..self.registration });
    }

    pub fn reference(&self) -> &TransactionRef {
        &self.registration.reference
    }

    pub fn in_doubt(&self) -> bool {
        self.commits.load(Ordering::Relaxed) > 0
    }

    /// Commits, and retries without a time limit.
    pub async fn commit(&mut self) -> Result<()> {
        let (request, commits) = (&self.end_request(true), &self.commits);
        let attempt = || {
            with_coordinator(&self.cluster, &request.transaction.name, move |live| async move {
                commits.fetch_add(1, Ordering::Relaxed);
                Ok((live.ask(request).await?, live))
            })
        };
        let result = retry(Duration::MAX, attempt).await;
        let first = commits.load(Ordering::Relaxed) == 1;
        let (next, live) = result.inspect_err(|e| {
            let code = e.code();
            if code == Code::TRANSACTION_ABORTED || first && code == Code::UNKNOWN_TRANSACTION {
                commits.store(0, Ordering::Relaxed);
            }
        })?;
        self.registration.reference.producer_id = next.producer_id;
        self.registration.reference.producer_epoch = next.producer_epoch;
        // A retry keeps the old connection, so that the pool drops the name if that one has closed.
        if first {
            self.registration.live = live;
        }
        Ok(())
    }

    /// Aborts. A failure changes nothing, because a transaction commits only if its client asks.
    pub async fn abort(&self) {
        let request = &self.end_request(false);
        let attempt =
            || with_coordinator(&self.cluster, &request.transaction.name, |live| live.ask(request));
        _ = retry(ABORT_WAIT, attempt).await;
    }

    fn end_request(&self, commit: bool) -> EndTransactionRequest {
        let transaction = self.reference().clone();
        EndTransactionRequest { transaction, commit, ..Default::default() }
    }
}

/// Makes one attempt to register a new name.
async fn register(cluster: &Cluster, timeout_ms: u32) -> Result<Registration> {
    let name = format!("{:016x}{:016x}", random(), random());
    let request = InitTransactionRequest { name: name.clone(), timeout_ms, ..Default::default() };
    let (given, live) =
        with_coordinator(
            cluster,
            &name,
            |live| async move { Ok((live.ask(&request).await?, live)) },
        )
        .await?;
    let (producer_id, producer_epoch) = (given.producer_id, given.producer_epoch);
    let reference = TransactionRef { name, producer_id, producer_epoch, ..Default::default() };
    Ok(Registration { reference, timeout_ms, live, used: Instant::now() })
}

/// Runs `work` once with a name's coordinator, or with any broker if no transaction has run yet.
async fn with_coordinator<T, F>(
    cluster: &Cluster,
    name: &str,
    work: impl FnOnce(Arc<Connection>) -> F,
) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    // A broker without transactions may also reject the topic's name.
    let absent = [Code::UNKNOWN_TOPIC, Code::NOT_ALLOWED, Code::INVALID_NAME];
    let topic = match cluster.topic(TOPIC).await {
        Err(e) if absent.contains(&e.code()) => {
            return work(cluster.any(Role::Produce).await?).await;
        }
        found => found?,
    };
    let place = topic.place(partition_for(name.as_bytes(), topic.partitions.len()));
    cluster.with_leader(Role::Produce, &place, work).await
}
