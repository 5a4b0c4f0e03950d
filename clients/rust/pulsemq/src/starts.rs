//! Where a group starts in a partition that has no committed offset.

use std::collections::HashMap;
use std::sync::OnceLock;

use crate::admin::Listing;
use crate::member::CHECKED_TOPICS_MAX;
use crate::net::Place;
use crate::protocol::JoinGroupRequest;
use crate::{Admin, Code, Result, Start};

type PartitionCounts = HashMap<[u8; 16], usize>;

/// `Start::Latest` applies only to the partitions that existed before the member joined. Every
/// message of a later partition is new.
pub struct Starts {
    chosen: Start,
    existing: OnceLock<PartitionCounts>,
}

impl Starts {
    pub fn new(chosen: Start) -> Self {
        Self { chosen, existing: OnceLock::new() }
    }

    /// Records the existing partitions. If that fails, the chosen start applies to all partitions.
    pub async fn look_up(&self, admin: &Admin, join: &JoinGroupRequest) {
        if self.chosen == Start::Latest
            && let Ok(counts) = count_partitions(admin, join).await
        {
            _ = self.existing.set(counts);
        }
    }

    pub fn of(&self, place: &Place) -> Start {
        let count = self.existing.get().map(|all| all.get(&place.topic_id).copied().unwrap_or(0));
        let new = count.is_some_and(|count| place.name.partition as usize >= count);
        if new { Start::Earliest } else { self.chosen }
    }
}

async fn count_partitions(admin: &Admin, join: &JoinGroupRequest) -> Result<PartitionCounts> {
    if !join.pattern.is_empty() || join.topics.len() > CHECKED_TOPICS_MAX {
        return Ok(admin
            .all_topics(Listing::Stale)
            .await?
            .iter()
            .map(|t| (t.topic_id, t.partitions.len()))
            .collect());
    }
    let mut counts = HashMap::new();
    for name in &join.topics {
        match admin.describe_topic(name).await {
            Ok(topic) => _ = counts.insert(topic.topic_id, topic.partitions.len()),
            Err(e) if e.code() == Code::UNKNOWN_TOPIC => {}
            Err(e) => return Err(e),
        }
    }
    Ok(counts)
}
