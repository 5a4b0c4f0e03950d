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
const OWN_DEAD_LETTER_TOPIC: &str = "a topic cannot be its own dead-letter topic";
const POLL: Duration = Duration::from_millis(20);
/// The nanoseconds in each unit. A number without a unit is in milliseconds.
const DURATION_UNITS: &[(&str, u128)] = &[
    ("ns", 1),
    ("us", 1000),
    ("", 1_000_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];
const SIZE_UNITS: &[(&str, u128)] =
    &[("", 1), ("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("t", 1 << 40)];

/// Turns a failure with one of the codes into `None`.
fn unless<T>(outcome: Result<T>, codes: &[Code]) -> Result<Option<T>> {
    match outcome {
        Err(e) if codes.contains(&e.code()) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Converts durations and sizes to numbers, because the broker reports "60000" as "1m".
fn normalize(key: &str, value: &str) -> String {
    let value = value.trim();
    let units = match key.rsplit('.').next() {
        Some("ms") => DURATION_UNITS,
        Some("bytes") => SIZE_UNITS,
        _ => return value.into(),
    };
    let sum = |item: &str| {
        let numbers = item.split(char::is_alphabetic).filter(|text| !text.is_empty());
        let mut names = item.split(char::is_numeric).filter(|text| !text.is_empty());
        numbers.map(str::parse::<u128>).try_fold(0u128, |sum, number| {
            let name = names.next().unwrap_or("").trim_end_matches(['i', 'b']);
            let factor = units.iter().find(|unit| unit.0 == name)?.1;
            sum.checked_add(number.ok()?.checked_mul(factor)?)
        })
    };
    let text = value.to_lowercase().replace(' ', "");
    let item = |item: &str| sum(item).filter(|_| item.starts_with(char::is_numeric));
    let Some(mut steps) = text.split(',').map(item).collect::<Option<Vec<_>>>() else {
        return value.into();
    };
    // A backoff's last step repeats anyway, so the broker reports "1s,5s,5s" as "1s,5s".
    while matches!(steps[..], [.., previous, last] if previous == last) {
        steps.pop();
    }
    format!("{steps:?}")
}

fn setting<'a>(topic: &'a DescribeTopicResponse, key: &str) -> &'a str {
    topic.configs.iter().find(|s| s.key == key).map_or("", |s| &s.value)
}

fn is_mirror(topic: &DescribeTopicResponse) -> bool {
    setting(topic, "mirror") == "true"
}

/// Returns whether a topic lacks a dead-letter topic. A mirror gets that setting from its source.
fn needs_dead_letter_topic(topic: &DescribeTopicResponse) -> bool {
    setting(topic, DEAD_LETTER_TOPIC).is_empty() && !is_mirror(topic)
}

/// Returns the given settings that an existing topic must get. It fails for any other difference.
fn plan<'a>(
    name: &str,
    topic: &DescribeTopicResponse,
    options: TopicOptions<'a>,
    update: bool,
) -> Result<Vec<(&'a str, &'a str)>> {
    let (mut changes, mut differences) = (Vec::new(), Vec::new());
    for &(key, value) in options.config {
        let current = setting(topic, key);
        match normalize(key, current) == normalize(key, value) {
            true => {}
            false if update || (key == DEAD_LETTER_TOPIC && needs_dead_letter_topic(topic)) => {
                changes.push((key, value));
            }
            false => differences.push(format!("{key} is {current:?}, not {value:?}")),
        }
    }
    let hint =
        if differences.is_empty() { "" } else { "; create_or_update_queue applies settings" };
    for (what, current, wanted) in [
        ("partition count", topic.partitions.len() as u32, options.partitions),
        ("replication factor", topic.replicas.into(), options.replicas.into()),
    ] {
        if wanted != 0 && wanted != current {
            differences.push(format!("the {what} is {current}, not {wanted}"));
        }
    }
    if differences.is_empty() {
        return Ok(changes);
    }
    let text = format!("topic {name:?} exists and differs: {}{hint}", differences.join("; "));
    Err(ErrorKind::Refused(Code::TOPIC_EXISTS).because(text))
}

/// Returns the topic's `queue.groups` with the group added, or `None` if the group may start.
fn list_with(group: &str, topic: &DescribeTopicResponse) -> Option<String> {
    let list = setting(topic, GROUPS);
    let listed = list.split(',').any(|name| name.trim() == group);
    (!listed && !list.is_empty() && !is_mirror(topic)).then(|| format!("{list},{group}"))
}

impl Admin {
    /// Creates a topic, the dead-letter topic `NAME.dead` and a queue group.
    ///
    /// A failing job gets 10 attempts over about five hours, unless the options' `config` overrides
    /// that. It is safe to call this at every startup. An existing topic that has no dead-letter
    /// topic gets one, unless it is a mirror. That needs permission to create the dead-letter topic
    /// and to manage the existing one.
    ///
    /// A queue accepts only the groups that were created on it. To add one, call this again with
    /// that group, which needs the `manage` permission on the topic.
    ///
    /// # Errors
    ///
    /// Fails with `TOPIC_EXISTS`, and changes nothing, if the topic differs from the options.
    pub async fn create_queue(
        &self,
        name: &str,
        group: &str,
        options: TopicOptions<'_>,
    ) -> Result<()> {
        self.declare_queue(name, group, options, false).await
    }

    /// Like [`create_queue`](Self::create_queue), but applies the options' `config` to an existing
    /// topic. That needs the `manage` permission if a setting differs. A different partition or
    /// replica count still fails.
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
        if let Some(topic) = unless(self.describe_topic(name).await, &[Code::UNKNOWN_TOPIC])? {
            self.complete(name, &topic, options, update).await?;
        } else {
            let created = self.create_queue_topics(name, group, options).await;
            if unless(created, &[Code::TOPIC_EXISTS])?.is_none() {
                self.complete(name, &self.describe_topic(name).await?, options, update).await?;
            }
        }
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

    /// Gives an existing topic a dead-letter topic if it has none, and applies an update.
    async fn complete(
        &self,
        name: &str,
        topic: &DescribeTopicResponse,
        options: TopicOptions<'_>,
        update: bool,
    ) -> Result<()> {
        let (usual, mut changes) = (format!("{name}.dead"), plan(name, topic, options, update)?);
        if needs_dead_letter_topic(topic)
            && options.config.iter().all(|(key, _)| *key != DEAD_LETTER_TOPIC)
        {
            changes.push((DEAD_LETTER_TOPIC, &usual));
        }
        if let Some(&(_, dead)) = changes.iter().find(|(key, _)| *key == DEAD_LETTER_TOPIC)
            && !dead.is_empty()
        {
            require(dead != name, OWN_DEAD_LETTER_TOPIC)?;
            if unless(self.describe_topic(dead).await, &[Code::UNKNOWN_TOPIC])?.is_none() {
                // Validate first, so that a wrong setting leaves no dead-letter topic behind.
                let mut others = changes.clone();
                others.retain(|(key, _)| *key != DEAD_LETTER_TOPIC);
                if !others.is_empty() {
                    self.validate_settings(name, &others).await?;
                }
                self.create_dead_letter_topic(dead, options.replicas).await?;
            }
        }
        if changes.is_empty() { Ok(()) } else { self.alter_topic(name, None, &changes, &[]).await }
    }

    async fn create_dead_letter_topic(&self, name: &str, replicas: u16) -> Result<()> {
        let options = TopicOptions { partitions: 1, replicas, config: &[("retention.ms", "30d")] };
        unless(self.create_topic(name, options).await, &[Code::TOPIC_EXISTS]).map(drop)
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
        require(dead != name, OWN_DEAD_LETTER_TOPIC)?;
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
            self.create_dead_letter_topic(dead, options.replicas).await?;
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
