//! Belonging to a group of either kind: "The member's loop" in `docs/protocol/behaviour.md`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::error::require;
use crate::net::{Cluster, Place, follow_redirects};
use crate::protocol::{
    GroupAssignment, GroupKind, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
};
use crate::starts::Starts;
use crate::waiting::{Backoff, Task, Watched, millis, random, retry};
use crate::{Admin, Code, Error, MemberOptions, Result, TopicPartition};

/// A member that does not leave keeps its partitions from others for a session time-out: it has
/// this for its last outcomes, and again for leaving, whatever its deadline is.
const CLOSE_LEAST: Duration = Duration::from_secs(1);

pub fn time_to_close(deadline: Instant) -> Duration {
    deadline.duration_since(Instant::now()).max(CLOSE_LEAST)
}

/// Partitions with their owner epochs.
pub type Assignment = HashMap<Place, i64>;

/// The consumer for which a member belongs to the group.
pub trait Owner: Send + Sync + 'static {
    fn starts(&self) -> &Starts;

    /// Gives up all but these partitions, and takes them.
    fn apply(&self, given: Assignment, member_id: &str) -> impl Future<Output = ()> + Send;

    /// Stops at once; with a failure, for good.
    fn lose_all(&self, failure: Option<Error>);

    /// Whether the application has asked for nothing for too long.
    fn stuck(&self) -> bool {
        false
    }
}

#[derive(Default)]
struct State {
    task: Option<Task>,
    joining: bool,
    joined: Option<LeaveGroupRequest>,
    newest: GroupAssignment,
    applied: i64,
}

pub struct Member {
    cluster: Arc<Cluster>,
    join: JoinGroupRequest,
    session: Duration,
    state: Watched<State>,
}

/// Each check for a missing topic is a request. The broker logs those further down a list.
pub const CHECKED_TOPICS_MAX: usize = 100;

/// The broker waits for a topic to be created, but its name may be misspelled.
async fn warn_if_missing(cluster: Arc<Cluster>, join: JoinGroupRequest) {
    let admin = Admin(cluster);
    for topic in join.topics.iter().take(CHECKED_TOPICS_MAX) {
        // Unlike METADATA, this request never creates the topic.
        if admin.describe_topic(topic).await.is_err_and(|e| e.code() == Code::UNKNOWN_TOPIC) {
            log::warn!("topic {topic:?} does not exist; group {:?} is waiting for it", join.group);
        }
    }
}

impl Member {
    pub fn start(
        cluster: &Arc<Cluster>,
        kind: GroupKind,
        group: &str,
        topics: &[&str],
        options: &MemberOptions,
        owner: impl Owner,
    ) -> Result<Arc<Self>> {
        require(
            !topics.is_empty() || !options.pattern.is_empty(),
            "a consumer needs at least one topic or a pattern",
        )?;
        let join = JoinGroupRequest {
            group: group.into(),
            kind,
            instance_id: options.instance.clone(),
            client_name: cluster.options().name.clone(),
            session_timeout_ms: millis(options.session_timeout),
            rebalance_timeout_ms: millis(options.rebalance_timeout),
            topics: topics.iter().map(|name| name.to_string()).collect(),
            pattern: options.pattern.clone(),
            ..Default::default()
        };
        cluster.expect_responses_within(options.session_timeout);
        let (session, state) = (options.session_timeout, Watched::default());
        let member = Arc::new(Self { cluster: cluster.clone(), join, session, state });
        member.state.lock().task = Some(cluster.spawn(member.clone().belong(owner)));
        Ok(member)
    }

    async fn belong(self: Arc<Self>, owner: impl Owner) {
        owner.starts().look_up(&Admin(self.cluster.clone()), &self.join).await;
        loop {
            if let Err(e) = self.live(&owner).await
                && !e.retriable()
            {
                self.state.update(|state| (state.joining, state.joined) = (false, None));
                if !matches!(e.code(), Code::UNKNOWN_MEMBER | Code::UNKNOWN_GROUP) {
                    return owner.lose_all(Some(e));
                }
            }
            owner.lose_all(None);
            self.leave(false, self.session).await;
            let mut backoff = Backoff::RETRY;
            sleep(backoff.pause()).await;
            while owner.stuck() {
                sleep(backoff.pause()).await;
            }
        }
    }

    /// Joins, sends signs of life and has assignments applied, until the membership is over.
    async fn live(&self, owner: &impl Owner) -> Result<()> {
        // A join that nobody answered may have been heard: it is repeated under the same id.
        let member_id = format!("{:016x}{:016x}", random(), random());
        let join = JoinGroupRequest { member_id, ..self.join.clone() };
        self.state.lock().joining = true;
        let attempt = || self.cluster.ask_coordinator(&join.group, join.clone(), Duration::ZERO);
        let joined = retry(Duration::MAX, attempt).await?;
        let JoinGroupRequest { group, member_id, instance_id, .. } = join;
        let who = LeaveGroupRequest {
            group,
            member_id,
            instance_id,
            member_epoch: joined.member_epoch,
            returning: false,
            ..Default::default()
        };
        self.state.update(|state| {
            (state.joining, state.joined) = (false, Some(who.clone()));
            (state.newest, state.applied) = (joined.assignment, -1);
        });
        let _checking =
            self.cluster.spawn(warn_if_missing(self.cluster.clone(), self.join.clone()));
        tokio::select! {
            end = self.beat(&who, owner) => end,
            () = self.apply_all(&who.member_id, owner) => Ok(()),
        }
    }

    async fn beat(&self, who: &LeaveGroupRequest, owner: &impl Owner) -> Result<()> {
        let usual = (self.session / 4).min(Duration::from_secs(5));
        while !owner.stuck() {
            // Until the newest assignment is applied the broker would answer at once.
            _ = timeout(usual, self.state.until(|state| state.applied == state.newest.version))
                .await;
            let mut wait = usual;
            let attempt = || {
                let LeaveGroupRequest { group, member_id, instance_id, member_epoch, .. } =
                    who.clone();
                // It does not wait after one that had no answer.
                let (applied, wait_ms) =
                    (self.state.lock().applied, millis(std::mem::take(&mut wait)));
                let request = HeartbeatRequest {
                    group,
                    member_id,
                    instance_id,
                    member_epoch,
                    applied,
                    wait_ms,
                    ..Default::default()
                };
                self.cluster.ask_coordinator(&who.group, request, usual)
            };
            // After a session without an answer others may have everything.
            if let Some(newest) = retry(self.session, attempt).await?.assignment {
                self.state.update(|state| state.newest = newest);
            }
        }
        Ok(())
    }

    async fn apply_all(&self, member_id: &str, owner: &impl Owner) {
        loop {
            let newest = self
                .state
                .wait(|s| (s.applied != s.newest.version).then(|| s.newest.clone()))
                .await;
            let mut given = Assignment::new();
            for topic in &newest.topics {
                for p in &topic.partitions {
                    let name = TopicPartition {
                        topic: topic.name.as_str().into(),
                        partition: p.partition,
                    };
                    given.insert(Place { name, topic_id: topic.topic_id }, p.owner_epoch);
                }
            }
            owner.apply(given, member_id).await;
            self.state.update(|state| state.applied = newest.version);
        }
    }

    /// When this fails its session ends by itself.
    async fn leave(&self, returning: bool, limit: Duration) {
        let Some(who) = self.state.lock().joined.take() else { return };
        let request = LeaveGroupRequest { returning, ..who };
        let attempt =
            || self.cluster.ask_coordinator(&request.group, request.clone(), Duration::ZERO);
        _ = timeout(limit, follow_redirects(attempt)).await;
    }

    pub async fn close(&self, deadline: Instant) {
        // Leaving needs the member epoch, so a join that is under way has to finish first.
        let patience = self.cluster.options().connect_timeout.max(CLOSE_LEAST);
        let limit = time_to_close(deadline).min(patience);
        _ = timeout(limit, self.state.until(|state| !state.joining)).await;
        self.state.lock().task = None;
        self.leave(true, time_to_close(deadline)).await;
    }
}
