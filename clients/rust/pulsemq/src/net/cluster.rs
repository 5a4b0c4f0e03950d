//! Brokers and topics, and which broker a request goes to.

use std::collections::{HashMap, HashSet};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::address::{Address, parse_address};
use super::dialer::Dialer;
use super::leader_watch::Watches;
use super::{Connection, Role, TriedLeader};
use crate::error::{check, exactly};
use crate::lifetime::{Lifetime, OnShutdown};
use crate::produce::ClientFailures;
use crate::protocol::{self, *};
use crate::records::partition_for;
use crate::transaction::Names;
use crate::waiting::{Task, Watched, unix_millis};
use crate::{ConnectOptions, Error, ErrorKind, Record, Result, Start, TopicPartition};

/// How long metadata may lag behind a known move. After that, a lower epoch is believed.
const METADATA_LAG_MAX: Duration = Duration::from_secs(1);

/// A partition. The id tells its topic from a namesake.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    pub name: TopicPartition,
    pub topic_id: [u8; 16],
}

impl Place {
    /// What requests call it.
    pub fn key(&self) -> ([u8; 16], u32) {
        (self.topic_id, self.name.partition)
    }

    pub fn as_list(&self) -> Vec<protocol::TopicPartition> {
        vec![protocol::TopicPartition {
            topic_id: self.topic_id,
            partition: self.name.partition,
            ..Default::default()
        }]
    }
}

#[derive(Clone)]
pub struct Topic {
    pub name: Arc<str>,
    pub id: [u8; 16],
    pub partitions: Vec<MetadataPartition>,
    received: Instant,
    asked: Option<Instant>, // none when it is in doubt
    epoch: u64,             // of the metadata that it was read from
}

impl Topic {
    pub fn place(&self, partition: u32) -> Place {
        Place { name: TopicPartition { topic: self.name.clone(), partition }, topic_id: self.id }
    }

    pub fn places(&self) -> Vec<Place> {
        (0..self.partitions.len() as u32).map(|number| self.place(number)).collect()
    }

    pub fn partition(&self, number: u32) -> Result<&MetadataPartition> {
        self.partitions.get(number as usize).ok_or_else(|| {
            let has = format!("topic {:?} has {} partitions", self.name, self.partitions.len());
            ErrorKind::Refused(Code::INVALID_PARTITION)
                .because(format!("partition {number} does not exist: {has}"))
        })
    }
}

#[derive(Default)]
struct State {
    brokers: HashMap<u32, Address>,
    topics: HashMap<Arc<str>, Arc<Topic>>,
    limits: Limits,
    moved_at: Option<Instant>,
    warnings: Vec<(ErrorKind, Instant)>, // the causes logged in the last minute
}

pub struct Cluster {
    pub runtime: Handle,
    pub lifetime: Lifetime,
    /// Each group consumer and worker subscribes until its handlers have ended. A client's close
    /// keeps its producers open until then.
    pub handlers: tokio::sync::watch::Sender<()>,
    pub names: Names,
    pub failures: ClientFailures,
    pub(super) dialer: Arc<Dialer>,
    pub(super) watches: Watched<Watches>,
    /// Notified when a partition gets a newer leader.
    pub moved: Notify,
    pub(super) this: Weak<Self>,
    seeds: Vec<Address>,
    state: Watched<State>,
    looking_up: tokio::sync::Mutex<()>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.close();
    }
}

impl Cluster {
    pub fn new(seeds: Vec<Address>, options: ConnectOptions) -> Arc<Self> {
        let (runtime, dialer) = (Handle::current(), Dialer::new(options));
        let (lifetime, names, watches, moved, state, looking_up) = Default::default();
        let made = Arc::new_cyclic(|this| Self {
            runtime,
            lifetime,
            handlers: Default::default(),
            names,
            failures: ClientFailures::default(),
            dialer,
            watches,
            moved,
            this: this.clone(),
            seeds,
            state,
            looking_up,
        });
        let (dialer, orphan) = (made.dialer.clone(), made.dialer.clone());
        let shutdown = OnShutdown::new(move |e| orphan.close(e));
        made.runtime.spawn(async move {
            dialer.until_closed().await;
            shutdown.disarm();
        });
        made
    }

    pub fn close(&self) {
        self.names.close();
        self.dialer.close(self.why_closed());
    }

    pub fn why_closed(&self) -> Error {
        self.dialer.closed().unwrap_or_else(|| ErrorKind::Closed.because("the client is closed"))
    }

    /// Shortens one role's keepalive for a deadline. Never use it for `Role::Consume`, because
    /// closing that connection ends every worker's leases.
    pub fn expect_responses_within(&self, role: Role, deadline: Duration) {
        self.dialer.keepalive(role).fit(deadline);
    }

    /// Returns whether consumers retry an error without reporting it. That includes a rejected
    /// token, because the client has authenticated before and each attempt gets a new one.
    pub fn retries(&self, e: &Error) -> bool {
        #[cfg(feature = "security")]
        if e.code() == Code::UNAUTHENTICATED {
            return self.options().login.as_ref().is_some_and(super::Login::is_token);
        }
        e.retriable()
    }

    pub fn options(&self) -> &ConnectOptions {
        &self.dialer.options
    }

    pub fn limits(&self) -> Limits {
        self.state.lock().limits.clone()
    }

    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> Task {
        Task(self.runtime.spawn(work))
    }

    pub fn received(&self, record: &Record, group: Option<&str>) {
        for interceptor in &self.options().interceptors {
            crate::error::isolate("an interceptor", || interceptor.on_receive(record, group));
        }
    }

    /// Returns a connection to any broker. It prefers one that a watch has found responsive and up to
    /// date. A stopping broker is the last resort.
    pub async fn any(&self, role: Role) -> Result<Arc<Connection>> {
        let watched = self.watched().filter(|_| role == Role::Produce);
        let open = || self.dialer.connections(Some(role)).into_iter().find(|c| !c.is_stopping());
        if let Some(live) = watched.or_else(open) {
            return Ok(live);
        }
        let all: HashSet<_> =
            self.state.lock().brokers.values().chain(&self.seeds).cloned().collect();
        let mut attempts: JoinSet<_> =
            all.into_iter().map(|address| self.dialer.clone().connect(role, address)).collect();
        let (mut reasons, mut stopping) = (Vec::new(), None);
        while let Some(Ok(outcome)) = attempts.join_next().await {
            match outcome {
                Err(e) if e.retriable() => reasons.push(e.to_string()),
                Ok(live) if live.is_stopping() => stopping = Some(live),
                outcome => return outcome,
            }
        }
        stopping.ok_or_else(|| ErrorKind::Unreachable.because(reasons.join("; ")))
    }

    pub async fn node(&self, role: Role, node: u32) -> Result<Arc<Connection>> {
        let nobody = || {
            ErrorKind::Refused(Code::PARTITION_UNAVAILABLE).because("the partition has no leader")
        };
        let address = self.state.lock().brokers.get(&node).cloned().ok_or_else(nobody)?;
        let outcome = self.node_at(role, node, &address).await;
        let answered = self.dialer.answered(node);
        let reached_before = answered.is_some();
        let describe = |e| super::dial_errors::of_node(node, e, reached_before);
        let before = answered.filter(|at| outcome.is_err() && *at != address);
        let Some(before) = before else { return outcome.map_err(describe) };
        let live = self.node_at(role, node, &before).await.map_err(describe)?;
        self.state.lock().brokers.insert(node, before);
        Ok(live)
    }

    async fn node_at(&self, role: Role, node: u32, address: &Address) -> Result<Arc<Connection>> {
        let live = self.dialer.clone().connect(role, address.clone()).await?;
        let found = live.hello().node_id;
        if found == node {
            return Ok(live);
        }
        let e =
            super::dial_errors::at(address, std::io::Error::other(format!("found node {found}")));
        if !self.may_be_at(found, address) {
            self.dialer.reject(role, address, &live, &e);
        }
        Err(e)
    }

    /// Returns whether an address is the node's own, or a seed that no node advertises.
    fn may_be_at(&self, node: u32, address: &Address) -> bool {
        let brokers = &self.state.lock().brokers;
        brokers.get(&node) == Some(address)
            || (self.seeds.contains(address) && brokers.values().all(|at| at != address))
    }

    pub async fn metadata(&self, request: &MetadataRequest) -> Result<MetadataResponse> {
        let mut live = self.any(Role::Produce).await?;
        let mut answer = live.ask(request).await;
        if answer.is_err() && live.is_stopping() {
            live = self.any(Role::Produce).await?;
            answer = live.ask(request).await;
        }
        let answer = answer?;
        self.state.lock().limits = live.hello().limits.clone();
        self.store_brokers(&answer.brokers);
        if answer.brokers.len() > 1 {
            self.start_watches();
        }
        Ok(answer)
    }

    pub(super) fn store_brokers(&self, brokers: &[MetadataBroker]) {
        let addresses = brokers.iter().map(|b| (b.node_id, (b.host.clone(), b.port)));
        self.state.lock().brokers.extend(addresses);
    }

    pub fn known(&self, name: &str) -> Option<Arc<Topic>> {
        self.state.lock().topics.get(name).cloned()
    }

    pub fn is_fresh(&self, topic: &Topic) -> bool {
        topic.asked.is_some_and(|at| at.elapsed() < self.options().metadata_age)
    }

    /// Returns whether an idle client must look a topic up before it chooses a partition. A busy
    /// client refreshes the topic in the background, before this happens.
    pub fn is_outdated(&self, topic: &Topic) -> bool {
        let age = self.options().metadata_age.saturating_mul(2);
        topic.received.elapsed() > age.max(Duration::from_secs(1))
    }

    /// Has a topic asked for again when it is needed next.
    pub fn doubt(&self, name: &str) {
        if let Some(topic) = self.state.lock().topics.get_mut(name) {
            Arc::make_mut(topic).asked = None;
        }
    }

    /// Asks a broker for a topic, unless it is known and not old.
    pub async fn topic(&self, name: &str) -> Result<Arc<Topic>> {
        let fresh = || self.known(name).filter(|topic| self.is_fresh(topic));
        if let Some(topic) = fresh() {
            return Ok(topic);
        }
        let _turn = self.looking_up.lock().await; // so that callers share the answer
        if let Some(topic) = fresh() {
            return Ok(topic);
        }
        let (selection, names) = (TopicSelection::NAMES, vec![name.into()]);
        let request = MetadataRequest { selection, names, ..Default::default() };
        let response = self.metadata(&request).await?;
        let [found] = exactly(response.topics)?;
        check(&found.error).inspect_err(|_| _ = self.state.lock().topics.remove(name))?;
        Ok(self.store(found, response.metadata_epoch))
    }

    /// Returns the IDs of the cached topics that were read before a metadata epoch.
    pub(super) fn topics_before(&self, epoch: u64) -> Vec<[u8; 16]> {
        self.state.lock().topics.values().filter(|t| t.epoch < epoch).map(|t| t.id).collect()
    }

    /// Updates a cached topic that was read by its ID. A deleted one is removed, because its old
    /// leader would otherwise still count as a leader.
    pub(super) fn refresh(&self, found: MetadataTopic, epoch: u64) {
        let is_older = |known: &Topic| known.id == found.topic_id && known.epoch < epoch;
        match check(&found.error) {
            Ok(()) if self.known(&found.name).is_some_and(|known| is_older(&known)) => {
                self.store(found, epoch);
            }
            Err(e) if !e.retriable() => self.state.lock().topics.retain(|_, t| !is_older(t)),
            _ => {}
        }
    }

    fn store(&self, found: MetadataTopic, epoch: u64) -> Arc<Topic> {
        let MetadataTopic { name, topic_id: id, mut partitions, .. } = found;
        let mut state = self.state.lock();
        let just_moved = state.moved_at.is_some_and(|at| at.elapsed() < METADATA_LAG_MAX);
        if let Some(known) = state.topics.get(name.as_str()).filter(|t| t.id == id).cloned() {
            for (new, old) in partitions.iter_mut().zip(&known.partitions) {
                if new.leader_epoch < old.leader_epoch && just_moved {
                    new.clone_from(old);
                } else if new.leader_epoch > old.leader_epoch {
                    self.announce_leader(&mut state, new.leader);
                }
            }
        }
        let (received, asked) = (Instant::now(), Some(Instant::now()));
        let topic = Arc::new(Topic { name: name.into(), id, partitions, received, asked, epoch });
        state.topics.insert(topic.name.clone(), topic.clone());
        self.watches.update(|watches| watches.read_at = watches.read_at.min(epoch));
        topic
    }

    /// Ends the backoffs that would delay requests to a new leader.
    fn announce_leader(&self, state: &mut State, node: u32) {
        state.moved_at = Some(Instant::now());
        if let Some(address) = state.brokers.get(&node) {
            self.dialer.end_backoff(address);
        }
        self.moved.notify_waiters();
    }

    pub(super) fn brokers(&self) -> HashMap<u32, Address> {
        self.state.lock().brokers.clone()
    }

    /// Returns whether a broker leads a cached partition that has at least this many replicas.
    pub(super) fn leads(&self, node: u32, replicas_min: usize) -> bool {
        let state = self.state.lock();
        let mut partitions = state.topics.values().flat_map(|topic| &topic.partitions);
        partitions.any(|p| p.leader == node && p.replicas.len() >= replicas_min)
    }

    /// Does something with a partition's leader, once, and learns from what fails.
    pub async fn with_leader<T, F>(
        &self,
        role: Role,
        place: &Place,
        work: impl FnOnce(Arc<Connection>) -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        loop {
            let topic = self.topic(&place.name.topic).await?;
            let found = if topic.id == place.topic_id {
                topic.partition(place.name.partition)
            } else {
                Err(ErrorKind::Refused(Code::UNKNOWN_TOPIC).because("the topic was recreated"))
            };
            let found = found.inspect_err(|_| self.doubt(&topic.name))?;
            let epoch = found.leader_epoch;
            if let Some(live) = self.dial_leader(role, place, found.leader, epoch).await {
                let attempt = async { work(live?).await };
                return attempt.await.map_err(|e| self.learn(place, epoch, e));
            }
        }
    }

    /// Fails if a leader is down while other nodes are up, and reconnects in the background.
    pub async fn fail_if_down(self: &Arc<Self>, role: Role, place: &Place) -> Result<()> {
        let topic = self.topic(&place.name.topic).await?;
        let (node, epoch) =
            topic.partition(place.name.partition).map_or((0, -1), |p| (p.leader, p.leader_epoch));
        if !self.dialer.is_down(role, node) || self.dialer.connections(Some(role)).is_empty() {
            return Ok(());
        }
        let cluster = self.clone();
        self.runtime.spawn(async move { cluster.node(role, node).await });
        let text = format!("node {node} is still unreachable");
        Err(self.learn(place, epoch, ErrorKind::Unreachable.because(text)))
    }

    /// Allows one warning a minute per cause, however many partitions it affects.
    pub fn may_warn_of(&self, e: &Error) -> bool {
        let warnings = &mut self.state.lock().warnings;
        warnings.retain(|(_, at)| at.elapsed() < Duration::from_secs(60));
        let new = warnings.iter().all(|(kind, _)| *kind != e.kind());
        if new {
            warnings.push((e.kind(), Instant::now()));
        }
        new
    }

    /// Logs a read's storage error, at most once a minute. It may need an operator.
    pub fn warn_of_storage_error(&self, place: &Place, e: &Error) {
        if e.code() == Code::STORAGE_ERROR && self.may_warn_of(e) {
            log::warn!(
                "{e}; retrying topic {:?} partition {}",
                place.name.topic,
                place.name.partition
            );
        }
    }

    /// Updates the metadata after a failed attempt at the leader of the given epoch.
    fn learn(&self, place: &Place, epoch: i32, mut e: Error) -> Error {
        if let Some(hint) = e.details().and_then(|details| details.leader.as_ref()) {
            self.follow(place, hint);
        }
        if e.topic_gone() {
            self.doubt(&place.name.topic);
        } else if e.retriable() && e.code() != Code::OVERLOADED {
            e.redirected = self.knows_newer_leader(place, epoch);
            if !e.redirected {
                self.doubt(&place.name.topic);
                let cluster = AssertUnwindSafe(self.this.clone());
                e.tried = Some(Arc::new(TriedLeader { cluster, place: place.clone(), epoch }));
            }
        }
        e
    }

    fn follow(&self, place: &Place, hint: &LeaderHint) -> Option<()> {
        let mut state = self.state.lock();
        let topic = state.topics.get_mut(&place.name.topic).filter(|t| t.id == place.topic_id)?;
        let known = Arc::make_mut(topic).partitions.get_mut(place.name.partition as usize);
        let known = known.filter(|p| hint.node_id != 0 && hint.leader_epoch > p.leader_epoch)?;
        (known.leader, known.leader_epoch) = (hint.node_id, hint.leader_epoch);
        state.brokers.extend(parse_address(&hint.address).map(|address| (hint.node_id, address)));
        self.announce_leader(&mut state, hint.node_id);
        Some(())
    }

    /// The topic whose partitions keep the groups. It is made with the first group.
    pub async fn groups_topic(&self) -> Result<Option<Arc<Topic>>> {
        match self.topic(Self::GROUPS).await {
            Err(e) if e.code() == Code::UNKNOWN_TOPIC => Ok(None),
            found => found.map(Some),
        }
    }

    pub const GROUPS: &str = "__groups";

    /// Gives the answer of the broker that keeps a group, after one attempt.
    pub async fn ask_coordinator<R: Request>(
        &self,
        group: &str,
        request: R,
        wait: Duration,
    ) -> Result<R::Response> {
        let ask = move |live: Arc<Connection>| live.long_poll(&request, wait);
        let Some(groups) = self.groups_topic().await? else {
            return ask(self.any(Role::Coordinate).await?).await;
        };
        let place = groups.place(partition_for(group.as_bytes(), groups.partitions.len()));
        self.with_leader(Role::Coordinate, &place, ask).await
    }

    /// Asks where a start is, once. A time behind all records is the latest offset.
    pub async fn offset(&self, place: &Place, at: Start) -> Result<i64> {
        let (topic_id, partition) = place.key();
        let item = |kind, timestamp_ms| ListOffsetsItem {
            topic_id,
            partition,
            leader_epoch: -1,
            kind,
            timestamp_ms,
            ..Default::default()
        };
        let wanted = match at {
            Start::Earliest => item(OffsetKind::EARLIEST, 0),
            Start::Latest => item(OffsetKind::LATEST, 0),
            Start::Time(time) => item(OffsetKind::TIMESTAMP, unix_millis(time)),
        };
        // The end is asked first, so that no record can come between the two answers unseen.
        let request = ListOffsetsRequest {
            items: vec![item(OffsetKind::LATEST, 0), wanted],
            ..Default::default()
        };
        // On the consume connection, the lookup would wait behind slow fetch responses.
        self.with_leader(Role::Produce, place, |live| async move {
            let [end, found] = exactly(live.ask(&request).await?.items)?;
            check(&end.error).and(check(&found.error))?;
            Ok(if found.offset < 0 { end.offset } else { found.offset })
        })
        .await
    }
}
