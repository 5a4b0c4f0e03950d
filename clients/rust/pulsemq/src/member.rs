//! Belonging to a group of either kind: "The member's loop" in `docs/protocol/behaviour.md`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::error::require;
use crate::net::{Cluster, Place, Role, follow_redirects};
use crate::outage::Outage;
use crate::protocol::{
    GroupAssignment, GroupKind, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
};
use crate::starts::Starts;
use crate::waiting::{Backoff, Task, Watched, millis, random, retry_while};
use crate::{Admin, Code, Error, MemberOptions, Result, TopicPartition};

/// A member that does not leave keeps its partitions from others for a session time-out: it has
/// this for its last outcomes, and again for leaving, whatever its deadline is.
const CLOSE_LEAST: Duration = Duration::from_secs(1);

pub fn time_to_close(deadline: Instant) -> Duration {
    deadline.duration_since(Instant::now()).max(CLOSE_LEAST)
}

/// Partitions with their owner epochs.
pub type Assignment = HashMap<Place, i64>;

/// What a consumer's partitions ask of its membership.
#[derive(Default)]
pub struct Requests {
    /// A permanent error, which ends the member.
    pub end: Option<Error>,
    /// A partition was lost. The member takes it again unless a new assignment removes it.
    pub reapply: bool,
}

/// The consumer for which a member belongs to the group.
pub trait Owner: Send + Sync + 'static {
    fn starts(&self) -> &Starts;

    fn requests(&self) -> &Watched<Requests>;

    /// Makes one poll return a temporary error.
    fn report(&self, e: Error);

    /// Lets polls return messages until this time, when other members may get the partitions.
    fn renew_session(&self, ends: Instant);

    /// Gives up all but these partitions, and takes them.
    fn apply(&self, given: Assignment, member_id: &str) -> impl Future<Output = ()> + Send;

    /// Stops at once; with a failure, for good.
    fn lose_all(&self, failure: Option<Error>);

    /// Returns the cause if the application has exceeded the poll interval.
    fn stuck(&self) -> Option<String> {
        None
    }
}

#[derive(Default)]
struct State {
    task: Option<Task>,
    joining: bool,
    has_joined: bool, // in any session
    joined: Option<LeaveGroupRequest>,
    former: Option<LeaveGroupRequest>, // of an earlier session that could not leave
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

async fn ask_to_leave(cluster: &Arc<Cluster>, request: &LeaveGroupRequest) -> Result<()> {
    let attempt = || cluster.ask_coordinator(&request.group, request.clone(), Duration::ZERO);
    follow_redirects(attempt).await.map(drop)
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
        // The coordinator is looked up on the connection for producing.
        for role in [Role::Coordinate, Role::Produce] {
            cluster.expect_responses_within(role, options.session_timeout);
        }
        let (session, state) = (options.session_timeout, Watched::default());
        let member = Arc::new(Self { cluster: cluster.clone(), join, session, state });
        member.state.lock().task = Some(cluster.spawn(member.clone().belong(owner)));
        Ok(member)
    }

    async fn belong(self: Arc<Self>, owner: impl Owner) {
        owner.starts().look_up(&Admin(self.cluster.clone()), &self.join).await;
        let e = tokio::select! {
            e = self.keep_joining(&owner) => e,
            e = owner.requests().wait(|requests| requests.end.take()) => e,
        };
        log::warn!("{e}; the consumer has stopped and is leaving group {:?}", self.join.group);
        self.state.update(|state| state.joining = false);
        owner.lose_all(Some(e));
        self.leave(false, self.session).await;
    }

    /// Runs one session after another, and returns the error that ends the member.
    async fn keep_joining(&self, owner: &impl Owner) -> Error {
        let mut outage = Outage::new(format!("participating in group {:?}", self.join.group));
        let mut rejoins = Backoff::RETRY;
        loop {
            let began = Instant::now();
            if let Err(e) = self.live(owner, &mut outage).await {
                let was_member = self.state.lock().joined.is_some();
                if matches!(e.code(), Code::UNKNOWN_MEMBER | Code::UNKNOWN_GROUP) {
                    self.state.update(|state| (state.joining, state.joined) = (false, None));
                } else if !self.survives(&e) {
                    return e;
                }
                if was_member || self.cluster.may_warn_of(&e) {
                    log::warn!(
                        "{e}; the consumer is no longer a member, and is rejoining group {:?}",
                        self.join.group
                    );
                }
            }
            owner.lose_all(None);
            self.leave(false, self.session).await;
            if began.elapsed() > self.session {
                rejoins.reset();
            }
            sleep(rejoins.pause()).await;
            while owner.stuck().is_some() {
                sleep(rejoins.pause()).await;
            }
        }
    }

    fn survives(&self, e: &Error) -> bool {
        self.cluster.retries(e) || (e.temporary() && self.state.lock().has_joined)
    }

    /// Retries a join or a heartbeat, and renews the session when it succeeds.
    async fn keep_trying<T, F: Future<Output = Result<T>>>(
        &self,
        owner: &impl Owner,
        outage: &mut Outage,
        limit: Duration,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T> {
        // The session counts from the request, since a response may have waited out a suspension.
        let mut sent = Instant::now();
        let timed = || {
            sent = Instant::now();
            attempt()
        };
        let again = |e: &Error, backoff: &Backoff| {
            if self.cluster.retries(e) {
                outage.retrying(&self.cluster, e, backoff);
            } else if self.survives(e) && outage.stopped(e) {
                owner.report(e.clone());
            }
            self.survives(e)
        };
        let response = retry_while(limit, Backoff::RECONNECT, timed, again).await?;
        owner.renew_session(sent + self.session);
        outage.end();
        Ok(response)
    }

    /// Joins, sends signs of life and has assignments applied, until the membership is over.
    async fn live(&self, owner: &impl Owner, outage: &mut Outage) -> Result<()> {
        // A join that nobody answered may have been heard: it is repeated under the same id.
        let member_id = format!("{:016x}{:016x}", random(), random());
        let join = JoinGroupRequest { member_id, ..self.join.clone() };
        self.state.lock().joining = true;
        let attempt = || self.cluster.ask_coordinator(&join.group, join.clone(), Duration::ZERO);
        let joined = self.keep_trying(owner, outage, Duration::MAX, attempt).await?;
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
            state.has_joined = true;
            (state.newest, state.applied) = (joined.assignment, -1);
        });
        let _checking =
            self.cluster.spawn(warn_if_missing(self.cluster.clone(), self.join.clone()));
        // A coordinator that was down would reserve the old ID's partitions for another session.
        let former = self.state.lock().former.take();
        let _leaving = former.map(|request| {
            let cluster = self.cluster.clone();
            self.cluster.spawn(async move { _ = ask_to_leave(&cluster, &request).await })
        });
        tokio::select! {
            end = self.beat(&who, owner, outage) => end,
            () = self.apply_all(&who.member_id, owner) => Ok(()),
        }
    }

    async fn beat(
        &self,
        who: &LeaveGroupRequest,
        owner: &impl Owner,
        outage: &mut Outage,
    ) -> Result<()> {
        let usual = (self.session / 4).min(Duration::from_secs(5));
        loop {
            if let Some(cause) = owner.stuck() {
                log::warn!("leaving the consumer group {:?} because {cause}", who.group);
                return Ok(());
            }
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
            if let Some(newest) =
                self.keep_trying(owner, outage, self.session, attempt).await?.assignment
            {
                self.state.update(|state| state.newest = newest);
            }
        }
    }

    async fn apply_all(&self, member_id: &str, owner: &impl Owner) {
        loop {
            let lost_partition = async {
                owner.requests().until(|requests| requests.reapply).await;
                let mut backoff = Backoff::RESUME;
                sleep(backoff.pause()).await;
            };
            tokio::select! {
                () = self.state.until(|state| state.applied != state.newest.version) => {}
                () = lost_partition => {}
            }
            owner.requests().lock().reapply = false;
            let newest = self.state.lock().newest.clone();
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
        let Some(who) = self.state.lock().joined.clone() else { return };
        let request = LeaveGroupRequest { returning, ..who };
        let left =
            matches!(timeout(limit, ask_to_leave(&self.cluster, &request)).await, Ok(Ok(())));
        let mut state = self.state.lock();
        (state.joined, state.former) = (None, (!left).then_some(request));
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
