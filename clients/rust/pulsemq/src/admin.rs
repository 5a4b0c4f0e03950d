//! Administration of topics and groups.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::{check, exactly};
use crate::net::{Cluster, Connection, Role, Topic};
use crate::protocol::*;
use crate::waiting::{Backoff, Watched, retry};
use crate::{Error, ErrorKind, Result, Start, TopicPartition};

/// The options for a new topic. A count of 0 selects the broker's default.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicOptions<'a> {
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replicas: u16,
    /// The topic settings, such as `("retention.ms", "7d")`.
    pub config: &'a [(&'a str, &'a str)],
}

/// Whether a list of all topics needs a controller.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listing {
    /// The controller confirms the list.
    Complete,
    /// The list can lack the newest topics. An application's startup uses this.
    Stale,
}

/// All topics, and the metadata version of the oldest page that they came in.
struct TopicList {
    epoch: u64,
    topics: Vec<MetadataTopic>,
}

/// The newest list that the attempts of one query have received.
type NewestTopics = Watched<Option<Arc<TopicList>>>;

/// A topic's name, ID and partitions.
type Led<'a> = (&'a str, [u8; 16], &'a [MetadataPartition]);

/// Splits a response into its items and its coverage.
type Split<R, T> = fn(R) -> (Vec<T>, Option<Coverage>);

/// Returns the brokers that lead the topics' partitions. It fails if a partition has no leader.
fn leaders(topics: &[Led]) -> Result<BTreeSet<u32>> {
    check_coverage(topics, 0, &[])?;
    Ok(topics.iter().flat_map(|t| t.2).map(|p| p.leader).collect())
}

/// Returns a retriable error unless a node has reported exactly the partitions that it leads.
/// Otherwise a leader change could drop or repeat a partition. A broker omits a huge coverage.
fn check_coverage(topics: &[Led], node: u32, pages: &[Coverage]) -> Result<()> {
    let covered: BTreeSet<_> = (pages.iter().flat_map(|page| &page.topics))
        .flat_map(|t| t.partitions.iter().map(|number| (t.topic_id, *number)))
        .collect();
    for (name, id, partitions) in topics {
        for (number, p) in (0..).zip(*partitions) {
            let reported = covered.contains(&(*id, number));
            if p.leader == 0 || !pages.is_empty() && (p.leader == node) != reported {
                return Err(ErrorKind::Refused(Code::PARTITION_UNAVAILABLE).because(format!(
                    "topic {name} partition {number} is unavailable, or its leader is changing"
                )));
            }
        }
    }
    Ok(())
}

/// The admin API for topics and groups.
///
/// Read requests are retried until the request timeout. So is a change that a node rejects because
/// it is shutting down. A change that gets no response is not sent again, so it may have taken
/// effect even if it fails with a retriable error.
#[derive(Clone)]
pub struct Admin(pub(crate) Arc<Cluster>);

fn settings(config: &[(&str, &str)]) -> Vec<TopicConfig> {
    config
        .iter()
        .map(|&(key, value)| TopicConfig {
            key: key.into(),
            value: value.into(),
            ..Default::default()
        })
        .collect()
}

/// Returns whether a request was never sent, or was rejected by a node that can't serve it.
fn had_no_effect(e: &Error) -> bool {
    e.kind() == ErrorKind::Unreachable || matches!(e.code(), Code::SHUTTING_DOWN | Code::NOT_LEADER)
}

impl Admin {
    pub(crate) fn limit(&self) -> Duration {
        self.0.options().request_timeout
    }

    /// Repeats a change while it is known to have had no effect, until the request timeout.
    async fn resend_if_rejected<T, F>(&self, attempt: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let (began, mut backoff) = (Instant::now(), Backoff::RETRY);
        loop {
            match attempt().await {
                Err(e) if had_no_effect(&e) && began.elapsed() < self.limit() => {
                    backoff.wait(&e).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Sends a change. A PING goes first, to avoid a connection whose broker is already gone.
    async fn change<R: Request>(&self, request: &R) -> Result<R::Response> {
        let checked = || async {
            let live = self.0.any(Role::Produce).await?;
            live.ask(&PingRequest::default()).await?;
            Ok(live)
        };
        self.resend_if_rejected(|| async { retry(self.limit(), checked).await?.ask(request).await })
            .await
    }

    /// Sends a change with the metadata epoch, so that a delayed request can't undo a later one.
    async fn guarded<R: Request>(&self, request: impl Fn(u64) -> R) -> Result<()> {
        let mut epoch = self.metadata_epoch().await?;
        loop {
            let Err(e) = self.change(&request(epoch)).await else { return Ok(()) };
            match e.details().filter(|d| d.code == Code::STALE_EPOCH && d.limit > epoch) {
                Some(newer) => epoch = newer.limit, // the caller still wants the change
                None => return Err(e),
            }
        }
    }

    async fn metadata_epoch(&self) -> Result<u64> {
        let brokers = MetadataRequest { selection: TopicSelection::NAMES, ..Default::default() };
        Ok(retry(self.limit(), || self.0.metadata(&brokers)).await?.metadata_epoch)
    }

    /// Sets a topic setting to the result of `next`, unless that is `None`. If another client
    /// changes the topic meanwhile, `next` is called again.
    pub(crate) async fn update_setting(
        &self,
        name: &str,
        key: &str,
        next: impl Fn(&DescribeTopicResponse) -> Option<String>,
    ) -> Result<()> {
        loop {
            let metadata_epoch = self.metadata_epoch().await?;
            let Some(value) = next(&self.describe_topic(name).await?) else { return Ok(()) };
            let (name, set) = (name.into(), settings(&[(key, &value)]));
            let request = AlterTopicRequest { name, set, metadata_epoch, ..Default::default() };
            match self.change(&request).await {
                Err(e) if e.code() == Code::STALE_EPOCH => {}
                outcome => return outcome.map(drop),
            }
        }
    }

    async fn ask<R: Request>(&self, node: u32, request: &R) -> Result<R::Response> {
        self.0.node(Role::Produce, node).await?.ask(request).await
    }

    pub(crate) async fn topic(&self, name: &str) -> Result<Arc<Topic>> {
        self.0.doubt(name);
        retry(self.limit(), || self.0.topic(name)).await
    }

    /// Sends a request that needs the topic's ID to a partition's leader, with retries.
    pub(crate) async fn ask_leader<R: Request>(
        &self,
        topic: &str,
        partition: u32,
        request: impl FnOnce([u8; 16]) -> R,
    ) -> Result<R::Response> {
        let place = self.topic(topic).await?.place(partition);
        let request = request(place.topic_id);
        retry(self.limit(), || self.0.with_leader(Role::Produce, &place, |live| live.ask(&request)))
            .await
    }

    /// Creates a topic.
    pub async fn create_topic(&self, name: &str, options: TopicOptions<'_>) -> Result<()> {
        self.create(name, options, false).await
    }

    pub(crate) async fn create(
        &self,
        name: &str,
        options: TopicOptions<'_>,
        validate_only: bool,
    ) -> Result<()> {
        let TopicOptions { partitions, replicas, config } = options;
        let request = CreateTopicRequest {
            name: name.into(),
            partitions,
            replicas,
            configs: settings(config),
            validate_only,
            ..Default::default()
        };
        self.change(&request).await?;
        self.0.doubt(name);
        Ok(())
    }

    /// Increases a topic's partition count, applies the settings in `set`, and resets those in
    /// `unset` to the broker's defaults. A change that would lose or reorder messages fails with
    /// `UNCONFIRMED_DATA_LOSS`, and the error has the counts.
    pub async fn alter_topic(
        &self,
        name: &str,
        partitions: Option<u32>,
        set: &[(&str, &str)],
        unset: &[&str],
    ) -> Result<()> {
        self.send_topic_change(name, partitions, set, unset, false).await
    }

    /// Like [`Admin::alter_topic`], but the change may lose or reorder messages.
    pub async fn alter_topic_allowing_data_loss(
        &self,
        name: &str,
        partitions: Option<u32>,
        set: &[(&str, &str)],
        unset: &[&str],
    ) -> Result<()> {
        self.send_topic_change(name, partitions, set, unset, true).await
    }

    /// Fails if [`Admin::alter_topic`] would reject these settings, and changes nothing.
    pub(crate) async fn validate_settings(&self, name: &str, set: &[(&str, &str)]) -> Result<()> {
        let request = AlterTopicRequest {
            name: name.into(),
            set: settings(set),
            validate_only: true,
            ..Default::default()
        };
        self.change(&request).await.map(drop)
    }

    async fn send_topic_change(
        &self,
        name: &str,
        partitions: Option<u32>,
        set: &[(&str, &str)],
        unset: &[&str],
        allow_data_loss: bool,
    ) -> Result<()> {
        let request = AlterTopicRequest {
            name: name.into(),
            partitions: partitions.unwrap_or(0),
            set: settings(set),
            unset: unset.iter().map(|key| key.to_string()).collect(),
            allow_data_loss,
            ..Default::default()
        };
        self.guarded(|metadata_epoch| AlterTopicRequest { metadata_epoch, ..request.clone() })
            .await?;
        self.0.doubt(name);
        Ok(())
    }

    /// Deletes a topic and all of its messages.
    pub async fn delete_topic(&self, name: &str) -> Result<()> {
        let request = DeleteTopicRequest { name: name.into(), ..Default::default() };
        self.guarded(|metadata_epoch| DeleteTopicRequest { metadata_epoch, ..request.clone() })
            .await?;
        self.0.doubt(name);
        Ok(())
    }

    /// Returns a topic's settings and the state of each partition, as reported by its leader.
    pub async fn describe_topic(&self, name: &str) -> Result<DescribeTopicResponse> {
        let request = DescribeTopicRequest { name: name.into(), ..Default::default() };
        let mut found =
            retry(self.limit(), || async { self.0.any(Role::Produce).await?.ask(&request).await })
                .await?;
        let others: BTreeSet<_> = found
            .partitions
            .iter()
            .filter(|p| p.error.code != Code::NONE)
            .map(|p| p.leader)
            .collect();
        for node in others {
            // Those of a broker that does not answer keep their errors.
            let theirs = self.ask(node, &request).await.unwrap_or_default().partitions;
            for (known, better) in found.partitions.iter_mut().zip(theirs) {
                if better.leader == node {
                    *known = better;
                }
            }
        }
        Ok(found)
    }

    /// Lists all topics.
    pub async fn topics(&self) -> Result<Vec<MetadataTopic>> {
        self.all_topics(Listing::Complete).await
    }

    pub(crate) async fn all_topics(&self, listing: Listing) -> Result<Vec<MetadataTopic>> {
        Ok(self.list_topics(listing).await?.topics)
    }

    async fn list_topics(&self, listing: Listing) -> Result<TopicList> {
        let mut list = TopicList { epoch: u64::MAX, topics: Vec::new() };
        let complete = listing == Listing::Complete;
        let mut request = MetadataRequest { complete, ..Default::default() };
        loop {
            let page = retry(self.limit(), || self.0.metadata(&request)).await?;
            list.epoch = list.epoch.min(page.metadata_epoch);
            list.topics.extend(page.topics);
            request.cursor = page.cursor;
            if request.cursor.is_empty() {
                return Ok(list);
            }
        }
    }

    /// Lists the topics for one attempt of a query. A retry may get them from another broker.
    /// Either one may be cut off from the others, so the newest list counts.
    async fn newest_topics(
        &self,
        listing: Listing,
        newest: &NewestTopics,
    ) -> Result<Arc<TopicList>> {
        let known = newest.lock().clone();
        let listed = Arc::new(self.list_topics(listing).await?);
        let list = known.filter(|known| known.epoch > listed.epoch).unwrap_or(listed);
        *newest.lock() = Some(list.clone());
        Ok(list)
    }

    /// Resolves a start position to an offset in each partition.
    pub async fn offsets(&self, topic: &str, at: Start) -> Result<Vec<i64>> {
        let mut offsets = Vec::new();
        for place in self.topic(topic).await?.places() {
            offsets.push(retry(self.limit(), || self.0.offset(&place, at)).await?);
        }
        Ok(offsets)
    }

    /// Permanently deletes the messages before an offset, and returns the partition's new start
    /// offset.
    pub async fn delete_records(&self, topic: &str, partition: u32, before: i64) -> Result<i64> {
        let request = |topic_id| DeleteRecordsRequest {
            topic_id,
            partition,
            leader_epoch: -1,
            before_offset: before,
            ..Default::default()
        };
        Ok(self.ask_leader(topic, partition, request).await?.log_start_offset)
    }

    /// Lists all groups.
    pub async fn groups(&self) -> Result<Vec<ListedGroup>> {
        retry(self.limit(), || self.list_groups()).await
    }

    async fn list_groups(&self) -> Result<Vec<ListedGroup>> {
        let mut groups = Vec::new();
        self.0.doubt(Cluster::GROUPS);
        let Some(topic) = self.0.groups_topic().await? else { return Ok(groups) };
        let topics = [(Cluster::GROUPS, topic.id, &topic.partitions[..])];
        for node in leaders(&topics)? {
            let (mut next, mut coverage) = (Some(Default::default()), Vec::new());
            while let Some(cursor) = next {
                let page =
                    self.ask(node, &ListGroupsRequest { cursor, ..Default::default() }).await?;
                groups.extend(page.groups);
                coverage.extend(page.coverage);
                next = Some(page.cursor).filter(|cursor| !cursor.is_empty());
            }
            check_coverage(&topics, node, &coverage)?;
        }
        Ok(groups)
    }

    /// Returns a group's state, its consumers and their partitions.
    pub async fn describe_group(&self, group: &str) -> Result<DescribeGroupResponse> {
        let request = DescribeGroupRequest { group: group.into(), ..Default::default() };
        retry(self.limit(), || self.0.ask_coordinator(group, request.clone(), Duration::ZERO)).await
    }

    /// Returns a group's committed offsets.
    pub async fn group_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, FetchOffsetsResult>> {
        let request = FetchOffsetsRequest { group: group.into(), all: true, ..Default::default() };
        let newest = NewestTopics::default();
        retry(self.limit(), || {
            self.ask_leaders(
                &request,
                Listing::Complete,
                &newest,
                |a| (a.items, a.coverage),
                |p| (p.topic_id, p.partition),
            )
        })
        .await
    }

    /// Returns a queue group's job counts for each partition.
    pub async fn describe_queue(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, QueuePartition>> {
        self.queue_partitions(group, Listing::Complete).await
    }

    pub(crate) async fn queue_partitions(
        &self,
        group: &str,
        listing: Listing,
    ) -> Result<BTreeMap<TopicPartition, QueuePartition>> {
        let request = DescribeQueueRequest { group: group.into(), all: true, ..Default::default() };
        let newest = NewestTopics::default();
        retry(self.limit(), || {
            self.ask_leaders(
                &request,
                listing,
                &newest,
                |a| (a.items, a.coverage),
                |p| (p.topic_id, p.partition),
            )
        })
        .await
    }

    /// Applies the queue group settings in `set`, such as `order` or `max.rate`, and resets those
    /// in `unset` to their defaults. A change that would skip, fail or reorder jobs fails with
    /// `UNCONFIRMED_DATA_LOSS`, and the error has the counts.
    pub async fn alter_queue(
        &self,
        group: &str,
        set: &[(&str, &str)],
        unset: &[&str],
    ) -> Result<()> {
        self.send_queue_change(group, set, unset, false).await
    }

    /// Like [`Admin::alter_queue`], but the change may skip, fail or reorder jobs.
    pub async fn alter_queue_allowing_data_loss(
        &self,
        group: &str,
        set: &[(&str, &str)],
        unset: &[&str],
    ) -> Result<()> {
        self.send_queue_change(group, set, unset, true).await
    }

    async fn send_queue_change(
        &self,
        group: &str,
        set: &[(&str, &str)],
        unset: &[&str],
        allow_data_loss: bool,
    ) -> Result<()> {
        let request = AlterQueueRequest {
            group: group.into(),
            set: settings(set),
            unset: unset.iter().map(|key| key.to_string()).collect(),
            allow_data_loss,
            ..Default::default()
        };
        self.guarded(|metadata_epoch| AlterQueueRequest { metadata_epoch, ..request.clone() }).await
    }

    /// Pauses delivery to all workers of a queue group. Workers can still ack or nack the jobs they
    /// have.
    pub async fn pause_queue(&self, group: &str) -> Result<()> {
        self.alter_queue(group, &[("paused", "true")], &[]).await
    }

    /// Resumes delivery for a paused queue group.
    pub async fn resume_queue(&self, group: &str) -> Result<()> {
        self.alter_queue(group, &[], &["paused"]).await
    }

    /// Returns all settings of a queue group.
    pub async fn queue_config(&self, group: &str) -> Result<BTreeMap<String, String>> {
        let request = DescribeQueueConfigRequest { group: group.into(), ..Default::default() };
        let attempt = || async { self.0.any(Role::Produce).await?.ask(&request).await };
        let configs = retry(self.limit(), attempt).await?.configs;
        Ok(configs.into_iter().map(|entry| (entry.key, entry.value)).collect())
    }

    /// Puts together the items of each broker that leads something.
    async fn ask_leaders<R: Request, T>(
        &self,
        request: &R,
        listing: Listing,
        newest: &NewestTopics,
        split: Split<R::Response, T>,
        key: fn(&T) -> ([u8; 16], u32),
    ) -> Result<BTreeMap<TopicPartition, T>> {
        let (topics, mut all) =
            (&self.newest_topics(listing, newest).await?.topics, BTreeMap::new());
        let names: HashMap<_, _> = topics.iter().map(|t| (t.topic_id, t.name.as_str())).collect();
        let led: Vec<_> =
            topics.iter().map(|t| (t.name.as_str(), t.topic_id, &t.partitions[..])).collect();
        for node in leaders(&led)? {
            let (items, coverage) = split(self.ask(node, request).await?);
            check_coverage(&led, node, coverage.as_slice())?;
            for item in items {
                let (id, partition) = key(&item);
                let topic = names.get(&id).copied().unwrap_or_default().into();
                all.insert(TopicPartition { topic, partition }, item);
            }
        }
        Ok(all)
    }

    /// Fails for a queue group that doesn't consume the topic. An offset alone doesn't attach the
    /// group, so retention could delete its jobs.
    async fn check_seekable(&self, group: &str, topic: &crate::net::Topic) -> Result<()> {
        match self.describe_group(group).await {
            Ok(found) if found.kind == GroupKind::QUEUE => {}
            Err(e) if e.code() != Code::UNKNOWN_GROUP => return Err(e),
            _ => return Ok(()),
        }
        // One leader is enough, so that a seek works while another partition is offline.
        let request = DescribeQueueRequest { group: group.into(), all: true, ..Default::default() };
        let nodes: BTreeSet<_> = topic.partitions.iter().map(|p| p.leader).collect();
        for node in nodes.into_iter().filter(|node| *node != 0) {
            let items = self.ask(node, &request).await.unwrap_or_default().items;
            if items.iter().any(|item| item.topic_id == topic.id) {
                return Ok(());
            }
        }
        if self.describe_queue(group).await?.keys().any(|p| p.topic == topic.name) {
            return Ok(());
        }
        Err(ErrorKind::Refused(Code::INVALID_REQUEST).because(format!(
            "queue group {group:?} does not consume topic {:?}; add it first with create_queue",
            topic.name
        )))
    }

    /// Resets a group's offsets to the given `(partition, offset)` pairs. The group must have no
    /// active consumers unless `force` is true, which removes them. A queue group must already
    /// consume the topic.
    pub async fn seek_group(
        &self,
        group: &str,
        topic: &str,
        offsets: &[(u32, i64)],
        force: bool,
    ) -> Result<()> {
        let (topic, fence) = (
            self.topic(topic).await?,
            FenceGroupRequest { group: group.into(), force, ..Default::default() },
        );
        self.check_seekable(group, &topic).await?;
        // Twice does no harm.
        let fenced =
            retry(self.limit(), || self.0.ask_coordinator(group, fence.clone(), Duration::ZERO))
                .await?;
        for &(partition, offset) in offsets {
            let item = CommitOffsetItem {
                topic_id: topic.id,
                partition,
                owner_epoch: fenced.epoch,
                offset,
                last_epoch: -1,
                ..Default::default()
            };
            let request = CommitOffsetRequest {
                group: group.into(),
                seek: true,
                items: vec![item],
                ..Default::default()
            };
            let place = topic.place(partition);
            let seek = |live: Arc<Connection>| {
                let response = live.ask(&request);
                async {
                    let [result] = exactly(response.await?.items)?;
                    check(&result.error)
                }
            };
            self.resend_if_rejected(|| self.0.with_leader(Role::Produce, &place, seek)).await?;
        }
        Ok(())
    }

    /// Deletes a group and its committed offsets. The group must have no active consumers.
    pub async fn delete_group(&self, group: &str) -> Result<()> {
        let request = DeleteGroupRequest { group: group.into(), ..Default::default() };
        let attempt = || self.0.ask_coordinator(group, request.clone(), Duration::ZERO);
        self.resend_if_rejected(attempt).await.map(drop)
    }
}
