//! Running a handler for each job.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::Duration;

use tokio::task::{Id, JoinSet};

use super::{QueueConsumer, QueueMessage};
use crate::{Admin, Deserializer, Error, Record, Result};

/// How long a job waits for a worker that can decode it.
const UNDECODABLE_SNOOZE: Duration = Duration::from_secs(60);

/// The jobs whose handlers are running. They are released if `handle` is canceled.
#[derive(Default)]
struct Running(HashMap<Id, QueueMessage>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.drain().for_each(|(_, job)| _ = job.release());
    }
}

impl QueueConsumer {
    /// Runs a handler for each job, on up to `concurrency` tasks, until the worker is closed.
    ///
    /// A job is acked if its handler returns `Ok`, and retried if it returns an error or panics.
    /// Canceling this call aborts the handlers and releases their jobs without counting an attempt.
    /// To reject or snooze jobs, use [`recv`](Self::recv) instead.
    ///
    /// # Errors
    ///
    /// Fails if the worker cannot continue, for example because it lacks a permission.
    pub async fn handle<F, E>(&self, mut handler: impl FnMut(Record) -> F) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        self.run(|job| Ok(handler(job.clone()))).await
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
        self.run(move |job| Ok(handler(job.decode(&format)?, job.clone()))).await
    }

    /// `start` fails only if it cannot decode the job.
    async fn run<F, E>(&self, mut start: impl FnMut(&Record) -> Result<F>) -> Result<()>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let (mut running, mut tasks, mut ended) = (Running::default(), JoinSet::new(), None);
        loop {
            let wanted = ended.is_none() && tasks.len() < self.concurrency();
            tokio::select! {
                next = self.recv(), if wanted => match next {
                    Some(Ok(job)) => match start(&job) {
                        Ok(work) => {
                            let task = tasks.spawn(async { work.await.map_err(|e| e.to_string()) });
                            running.0.insert(task.id(), job);
                        }
                        Err(e) => _ = tokio::spawn(fail_undecodable(job, e)),
                    },
                    Some(Err(e)) if e.notice().is_some() => log::warn!("{e}"),
                    Some(Err(e)) => ended = Some(Err(e)),
                    None => ended = Some(Ok(())),
                },
                Some(done) = tasks.join_next_with_id() => {
                    let (id, outcome) = done.unwrap_or_else(|e| (e.id(), Err(e.to_string())));
                    let job = running.0.remove(&id).expect("every task has a job");
                    _ = match outcome {
                        Ok(()) => job.ack(),
                        Err(reason) => {
                            log::warn!("a job of topic {:?} failed: {reason}", job.topic);
                            job.nack(Duration::ZERO, &reason)
                        }
                    };
                }
                else => return ended.unwrap_or(Ok(())),
            }
        }
    }
}

/// Nacks a job, unless the group would then skip it.
async fn fail_undecodable(job: QueueMessage, error: Error) {
    log::warn!("{error}");
    if job.is_last() {
        let found = Admin(job.queue.cluster.clone()).describe_topic(&job.topic).await;
        let settings = found.unwrap_or_default().configs;
        if !settings.iter().any(|s| s.key == "dead.letter.topic" && !s.value.is_empty()) {
            return drop(job.snooze(UNDECODABLE_SNOOZE));
        }
    }
    drop(job.nack(Duration::ZERO, &error.to_string()));
}
