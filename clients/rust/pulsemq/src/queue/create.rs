//! Creating a work queue, as `pulsectl queue create` does.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::QueueConsumer;
use crate::admin::Listing;
use crate::error::require;
use crate::protocol::{DescribeTopicResponse, GroupKind};
use crate::{Admin, Code, ErrorKind, QueueOptions, Result, TopicOptions};

const DEFAULTS: [(&str, &str); 2] =
    [("queue.max.deliveries", "10"), ("queue.backoff.ms", "1s,10s,1m,5m,15m,1h")];
/// Defaults that a cluster rejects if its feature level is too low.
const NEWER_DEFAULTS: [(&str, &str); 2] =
    [("queue.backoff.jitter.percent", "20"), ("retention.unfinished", "reject-producers")];
const DEAD_LETTER_TOPIC: &str = "dead.letter.topic";
const GROUPS: &str = "queue.groups";
const POLL: Duration = Duration::from_millis(20);

/// Turns a failure with one of the codes into `None`.
fn unless<T>(outcome: Result<T>, codes: &[Code]) -> Result<Option<T>> {
    match outcome {
        Err(e) if codes.contains(&e.code()) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Converts durations and sizes to numbers, because the broker reports "60000" as "1m".
fn normalize(key: &str, value: &str) -> String {
    let units: &[(&str, u64)] = match key.rsplit('.').next() {
        Some("ms") => &[("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)],
        Some("bytes") => &[("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("t", 1 << 40)],
        _ => return value.into(),
    };
    let sum = |item: &str| {
        let numbers = item.split(char::is_alphabetic).filter(|text| !text.is_empty());
        let mut names = item.split(char::is_numeric).filter(|text| !text.is_empty());
        numbers.map(str::parse::<u64>).try_fold(0u64, |sum, number| {
            let factor = match names.next().unwrap_or("").trim_end_matches(['i', 'b']) {
                "" => 1,
                name => units.iter().find(|unit| unit.0 == name)?.1,
            };
            sum.checked_add(number.ok()?.checked_mul(factor)?)
        })
    };
    let text = value.to_lowercase().replace(' ', "");
    let item = |item: &str| sum(item).filter(|_| item.starts_with(char::is_numeric));
    text.split(',').map(item).collect::<Option<Vec<_>>>().map_or(value.into(), |n| format!("{n:?}"))
}

/// Returns the topic's `queue.groups` with the group added, or `None` if the group may start.
fn list_with(group: &str, topic: &DescribeTopicResponse) -> Option<String> {
    let setting = |key| topic.configs.iter().find(|s| s.key == key).map_or("", |s| &s.value);
    let list = setting(GROUPS);
    let listed = list.split(',').any(|name| name.trim() == group);
    (!listed && !list.is_empty() && setting("mirror") != "true").then(|| format!("{list},{group}"))
}

impl Admin {
    /// Creates a topic, the dead-letter topic `NAME.dead` and a queue group.
    ///
    /// A failing job gets 10 attempts over about five hours, unless the options' `config` overrides
    /// that. It is safe to call this at every startup. If the topic exists and differs from the
    /// options, this logs a warning and leaves the topic unchanged.
    ///
    /// A queue accepts only the groups that were created on it. To add one, call this again with
    /// that group, which needs the `manage` permission on the topic.
    pub async fn create_queue(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
    ) -> Result<()> {
        self.declare_queue(name, group, options, false).await
    }

    /// Like [`create_queue`](Self::create_queue), but applies the options' `config` to an existing
    /// topic. That needs the `manage` permission if a setting differs.
    pub async fn create_or_update_queue(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
    ) -> Result<()> {
        self.declare_queue(name, group, options, true).await
    }

    async fn declare_queue(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
        update: bool,
    ) -> Result<()> {
        let absent = [Code::UNKNOWN_GROUP, Code::UNKNOWN_TOPIC];
        let found = unless(self.describe_group(group).await, &absent)?;
        if found.is_some_and(|found| found.kind != GroupKind::QUEUE) {
            let text = format!("group {group:?} is a consumer group; choose another name");
            return Err(ErrorKind::Refused(Code::GROUP_KIND_MISMATCH).because(text));
        }
        // An existing queue needs no permission to create topics.
        if unless(self.describe_topic(name).await, &[Code::UNKNOWN_TOPIC])?.is_none() {
            unless(self.create_queue_topics(name, group, options).await, &[Code::TOPIC_EXISTS])?;
        }
        self.compare(name, options, update).await?;
        if options.config.iter().all(|(key, _)| *key != GROUPS) {
            self.list_group(group, name).await?;
        }
        self.start_group(group, name).await
    }

    /// Adds a group that has not started yet to the topic's `queue.groups`, if it has such a list.
    async fn list_group(&self, group: &str, topic: &str) -> Result<()> {
        if list_with(group, &self.describe_topic(topic).await?).is_none()
            || self.partitions_started(group, topic).await? > 0
        {
            return Ok(());
        }
        self.update_setting(topic, GROUPS, |current| list_with(group, current)).await
    }

    async fn partitions_started(&self, group: &str, topic: &str) -> Result<usize> {
        let known =
            unless(self.queue_partitions(group, Listing::Stale).await, &[Code::UNKNOWN_GROUP])?;
        Ok(known.unwrap_or_default().keys().filter(|p| &*p.topic == topic).count())
    }

    /// Logs how a topic differs from the options, except for the settings that `update` applies.
    async fn compare(&self, name: &str, options: TopicOptions<'_>, update: bool) -> Result<()> {
        let (topic, mut changed, mut differences) =
            (self.describe_topic(name).await?, Vec::new(), Vec::new());
        for &(key, value) in options.config {
            let current = topic.configs.iter().find(|s| s.key == key).map_or("", |s| &s.value);
            match normalize(key, current) == normalize(key, value) {
                true => {}
                false if update => changed.push((key, value)),
                false => differences.push(format!("{key} is {current:?}, not {value:?}")),
            }
        }
        for (what, current, wanted) in [
            ("partition count", topic.partitions.len() as u32, options.partitions),
            ("replication factor", topic.replicas.into(), options.replicas.into()),
        ] {
            if wanted != 0 && wanted != current {
                differences.push(format!("the {what} is {current}, not {wanted}"));
            }
        }
        if !differences.is_empty() {
            let (list, hint) = (differences.join("; "), "create_or_update_queue applies settings");
            log::warn!("queue {name:?} already exists and differs: {list}; {hint}");
        }
        if changed.is_empty() { Ok(()) } else { self.alter_topic(name, None, &changed, &[]).await }
    }

    async fn create_queue_topics(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
    ) -> Result<()> {
        let usual = format!("{name}.dead");
        let mut wanted: BTreeMap<_, _> = DEFAULTS.iter().chain(options.config).copied().collect();
        let dead = wanted.remove(DEAD_LETTER_TOPIC).unwrap_or(&usual);
        require(dead != name, "a topic cannot be its own dead-letter topic")?;
        let mut config: Vec<_> = wanted.into_iter().collect();
        // Validate first, so that a wrong setting leaves no dead-letter topic behind.
        self.create(name, TopicOptions { config: &config, ..options }, true).await?;
        for setting in NEWER_DEFAULTS.into_iter().chain([(GROUPS, group)]) {
            if config.iter().all(|(key, _)| *key != setting.0) {
                config.push(setting);
                let checked = self.create(name, TopicOptions { config: &config, ..options }, true);
                if unless(checked.await, &[Code::INVALID_CONFIG])?.is_none() {
                    config.pop();
                }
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
                if self.partitions_started(group, topic).await? >= partitions {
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
