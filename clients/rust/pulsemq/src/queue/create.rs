//! Creating a work queue, as `pulsectl queue create` does.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::QueueConsumer;
use crate::error::require;
use crate::protocol::GroupKind;
use crate::{Admin, Code, ErrorKind, QueueOptions, Result, TopicOptions};

const DEFAULTS: [(&str, &str); 2] =
    [("queue.max.deliveries", "10"), ("queue.backoff.ms", "1s,10s,1m,5m,15m,1h")];
const JITTER: &str = "queue.backoff.jitter.percent";
const DEAD_LETTER_TOPIC: &str = "dead.letter.topic";
const POLL: Duration = Duration::from_millis(20);

/// Turns a failure with one of the codes into `None`.
fn unless<T>(outcome: Result<T>, codes: &[Code]) -> Result<Option<T>> {
    match outcome {
        Err(e) if codes.contains(&e.code()) => Ok(None),
        outcome => outcome.map(Some),
    }
}

impl Admin {
    /// Creates a topic, the dead-letter topic `NAME.dead` and a queue group.
    ///
    /// A failing job gets 10 attempts over about five hours, unless the options' `config` overrides
    /// that. Existing topics are left unchanged, so it is safe to call this at every startup.
    pub async fn create_queue(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
    ) -> Result<()> {
        let absent = [Code::UNKNOWN_GROUP, Code::UNKNOWN_TOPIC];
        let found = unless(self.describe_group(group).await, &absent)?;
        if found.is_some_and(|found| found.kind != GroupKind::QUEUE) {
            let text = format!("group {group:?} is a consumer group; choose another name");
            return Err(ErrorKind::Refused(Code::GROUP_KIND_MISMATCH).because(text));
        }
        // An existing queue needs no permission to create topics.
        if unless(self.describe_topic(name).await, &[Code::UNKNOWN_TOPIC])?.is_none() {
            unless(self.create_queue_topics(name, options).await, &[Code::TOPIC_EXISTS])?;
        }
        self.start_group(group, name).await
    }

    async fn create_queue_topics(&self, name: &str, options: TopicOptions<'_>) -> Result<()> {
        let usual = format!("{name}.dead");
        let mut wanted: BTreeMap<_, _> = DEFAULTS.iter().chain(options.config).copied().collect();
        let dead = wanted.remove(DEAD_LETTER_TOPIC).unwrap_or(&usual);
        require(dead != name, "a topic cannot be its own dead-letter topic")?;
        let mut config: Vec<_> = wanted.into_iter().collect();
        // Validate first, so that a wrong setting leaves no dead-letter topic behind.
        self.create(name, TopicOptions { config: &config, ..options }, true).await?;
        if config.iter().all(|(key, _)| *key != JITTER) {
            config.push((JITTER, "20"));
            let checked = self.create(name, TopicOptions { config: &config, ..options }, true);
            if unless(checked.await, &[Code::INVALID_CONFIG])?.is_none() {
                config.pop(); // jitter needs feature level 5
            }
        }
        if !dead.is_empty() {
            let kept =
                TopicOptions { partitions: 1, config: &[("retention.ms", "30d")], ..options };
            unless(self.create_topic(dead, kept).await, &[Code::TOPIC_EXISTS])?;
            config.push((DEAD_LETTER_TOPIC, dead));
        }
        self.create_topic(name, TopicOptions { config: &config, ..options }).await
    }

    /// Joins until every partition knows the group. From then on, retention waits for its jobs.
    async fn start_group(&self, group: &str, topic: &str) -> Result<()> {
        let partitions = self.topic(topic).await?.partitions.len();
        let idle = QueueOptions { prefetch: Some(0), ..Default::default() };
        let worker = QueueConsumer::new(&self.0, group, &[topic], idle)?;
        let started = async {
            loop {
                if let Ok(ended) = timeout(POLL, worker.recv()).await {
                    ended.transpose()?;
                    return Err(ErrorKind::Closed.because("the client is closed"));
                }
                let known = unless(self.describe_queue(group).await, &[Code::UNKNOWN_GROUP])?;
                let known = known.unwrap_or_default();
                if known.keys().filter(|p| &*p.topic == topic).count() >= partitions {
                    return Ok(());
                }
            }
        };
        let outcome = timeout(self.limit(), started).await;
        worker.close().await;
        outcome.map_err(|_| {
            ErrorKind::Unreachable
                .because(format!("group {group:?} did not start; repeat the call"))
        })?
    }
}
