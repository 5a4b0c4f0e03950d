//! A consumer's subscription at one broker.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::state::Position;
use crate::net::{Cluster, Connection, Place};
use crate::protocol::{
    CreditRequest, DeliverPush, SubscribePartition, SubscribeRequest, TopicPartition,
};
use crate::waiting::{Task, Watched};
use crate::{Code, ConsumerOptions, Error, ErrorKind, Result};

/// An upper bound for the size of one partition's removal and addition in a request.
const CHANGE_BYTES_MAX: u32 = 128;

type Key = ([u8; 16], u32);

/// A push's batches. The broker's confirmation of the partition arrives as an empty push.
type Push = Result<(Bytes, Credit), Box<Error>>;

/// Credit that is owed to the broker once this is dropped.
pub struct Credit(Arc<Account>, u64);

struct Account {
    live: Arc<Connection>,
    subscription: u64,
    portion: u64, // the least credit that is worth a request
    owed: Watched<u64>,
}

impl Drop for Credit {
    fn drop(&mut self) {
        let Account { live, subscription, portion, owed } = &*self.0;
        let mut owed = owed.lock();
        *owed += self.1;
        if *owed >= *portion {
            let (subscription, bytes) = (*subscription, std::mem::take(&mut *owed));
            live.tell(&CreditRequest { subscription, bytes, ..Default::default() });
        }
    }
}

struct Route {
    topic: Arc<str>,
    from: Position,
    leaving: bool, // it only accepts pushes until the broker confirms its removal
    cookie: u32,   // distinguishes pushes from those of an earlier route
    pushes: mpsc::UnboundedSender<Push>, // bounded by the credit
}

#[derive(Default)]
struct Routes {
    last_cookie: u32,
    all: HashMap<Key, Route>,
    changed: BTreeSet<Key>, // since the last SUBSCRIBE
    failure: Option<Error>,
}

impl Routes {
    fn get(&self, key: Key, cookie: u32) -> Option<&Route> {
        self.all.get(&key).filter(|route| route.cookie == cookie)
    }
}

/// The part of a subscription that its task and its partitions share.
struct Subscription {
    account: Arc<Account>,
    routes: Watched<Routes>,
}

/// A subscription that is open until this is dropped.
pub struct Delivering {
    subscription: Arc<Subscription>,
    _task: Task,
}

/// A partition that is pushed until this is dropped.
pub struct Following {
    subscription: Arc<Subscription>,
    key: Key,
    cookie: u32,
    leaving: bool,
    pushes: mpsc::UnboundedReceiver<Push>,
}

impl Delivering {
    pub fn open(cluster: &Arc<Cluster>, live: Arc<Connection>, options: &ConsumerOptions) -> Self {
        // The credit limits the bytes in transit, and how far they can overdraw the buffer.
        let buffer = u64::from(options.buffer_bytes);
        let credit_bytes = buffer.div_ceil(if options.push { 2 } else { 4 });
        let portion = if options.push { 1 } else { credit_bytes.div_ceil(4) };
        let opened = live.ask(&SubscribeRequest { credit_bytes, ..Default::default() });
        let account = Account { live, subscription: opened.id, portion, owed: Watched::default() };
        let subscription =
            Arc::new(Subscription { account: account.into(), routes: Watched::default() });
        let (listener, s, owner) = (subscription.clone(), subscription.clone(), cluster.clone());
        s.account.live.listen(opened.id, move |push: DeliverPush| {
            let batches = push.error.map_or(Ok(push.batches), |failure| Err(failure.into()));
            listener.route((push.topic_id, push.partition), push.cookie, batches);
            Ok(())
        });
        let _task = cluster.spawn(async move {
            let e = tokio::select! {
                Err(e) = async { opened.await?; s.send_changes().await } => e,
                e = s.account.live.ended() => e,
                never = s.refresh_metadata(&owner) => match never {},
                never = s.follow_leaders(&owner) => match never {},
            };
            let mut routes = s.routes.lock();
            routes.failure = Some(e);
            routes.all.clear();
        });
        Self { subscription, _task }
    }

    pub fn is_open(&self) -> bool {
        self.subscription.routes.lock().failure.is_none()
            && self.subscription.account.live.is_open()
    }

    /// Adds a partition, and replaces any earlier route for it.
    pub fn follow(&self, place: &Place, from: Position) -> Following {
        let (key, (sender, pushes)) = (place.key(), mpsc::unbounded_channel());
        self.subscription.routes.update(|routes| {
            routes.last_cookie = routes.last_cookie.wrapping_add(1);
            let (topic, cookie) = (place.name.topic.clone(), routes.last_cookie);
            if routes.failure.is_none() {
                routes
                    .all
                    .insert(key, Route { topic, from, leaving: false, cookie, pushes: sender });
                routes.changed.insert(key);
            }
            Following {
                subscription: self.subscription.clone(),
                key,
                cookie,
                leaving: false,
                pushes,
            }
        })
    }
}

impl Drop for Delivering {
    fn drop(&mut self) {
        let Subscription { account, routes } = &*self.subscription;
        routes.lock().all.clear();
        account.live.stop_listening(account.subscription);
        account.live.ask(&SubscribeRequest { close: true, ..self.subscription.request() });
    }
}

impl Subscription {
    fn request(&self) -> SubscribeRequest {
        SubscribeRequest { subscription: self.account.subscription, ..Default::default() }
    }

    fn route(&self, key: Key, cookie: u32, batches: Result<Bytes>) {
        let credit = Credit(self.account.clone(), batches.as_ref().map_or(0, Bytes::len) as u64);
        if let Some(route) = self.routes.lock().get(key, cookie) {
            _ = route.pushes.send(batches.map(|data| (data, credit)).map_err(Box::new));
        }
    }

    /// Keeps one SUBSCRIBE in flight, with all the changes that have accumulated.
    async fn send_changes(&self) -> Result<Infallible> {
        loop {
            let request = self.routes.wait(|routes| self.take_changes(routes)).await;
            let errors = self.account.live.ask(&request).await?.errors.into_iter();
            let mut errors: HashMap<Key, Error> =
                errors.map(|e| ((e.topic_id, e.partition), e.error.into())).collect();
            for added in request.add {
                let key = (added.topic_id, added.partition);
                self.route(key, added.cookie, errors.remove(&key).map_or(Ok(Bytes::new()), Err));
            }
            let mut routes = self.routes.lock();
            for key in request.remove.iter().map(|removed| (removed.topic_id, removed.partition)) {
                if routes.all.get(&key).is_some_and(|route| route.leaving)
                    && !routes.changed.contains(&key)
                {
                    routes.all.remove(&key);
                }
            }
        }
    }

    fn take_changes(&self, routes: &mut Routes) -> Option<SubscribeRequest> {
        let (mut request, limits) = (self.request(), &self.account.live.hello().limits);
        let most =
            limits.subscription_partitions_max.min(limits.frame_bytes_max / CHANGE_BYTES_MAX);
        for key in std::iter::from_fn(|| routes.changed.pop_first()).take(most.max(1) as usize) {
            let (topic_id, partition) = key;
            request.remove.push(TopicPartition { topic_id, partition, ..Default::default() });
            request.add.extend(routes.all.get(&key).filter(|route| !route.leaving).map(|route| {
                SubscribePartition {
                    topic_id,
                    partition,
                    leader_epoch: -1,
                    offset: route.from.offset,
                    last_epoch: route.from.epoch,
                    cookie: route.cookie,
                    ..Default::default()
                }
            }));
        }
        (!request.remove.is_empty()).then_some(request)
    }

    /// Subscribed partitions send no requests, so nothing else would refresh their topics.
    async fn refresh_metadata(&self, cluster: &Cluster) -> Infallible {
        loop {
            sleep(cluster.options().metadata_age).await;
            let topics: HashSet<_> =
                self.routes.lock().all.values().map(|route| route.topic.clone()).collect();
            for topic in topics {
                _ = cluster.topic(&topic).await;
            }
        }
    }

    /// Ends the routes of partitions that have moved, in case this broker has not noticed.
    async fn follow_leaders(&self, cluster: &Cluster) -> Infallible {
        let node = self.account.live.hello().node_id;
        loop {
            let moved = cluster.moved.notified();
            for ((_, partition), route) in &self.routes.lock().all {
                if let Some(topic) = cluster.known(&route.topic)
                    && topic.partition(*partition).is_ok_and(|p| ![0, node].contains(&p.leader))
                {
                    let e = ErrorKind::Refused(Code::NOT_LEADER).because("the leader has changed");
                    _ = route.pushes.send(Err(e.into()));
                }
            }
            moved.await;
        }
    }
}

impl Following {
    /// Removes the partition from the subscription. The pushes in transit still arrive.
    pub fn leave(&mut self) {
        if std::mem::replace(&mut self.leaving, true) {
            return;
        }
        self.subscription.routes.update(|routes| {
            if let Some(route) = routes.all.get_mut(&self.key)
                && route.cookie == self.cookie
            {
                route.leaving = true;
                routes.changed.insert(self.key);
            }
        });
    }

    /// Returns the next push, or `None` once the partition has left.
    pub async fn next(&mut self) -> Result<Option<(Bytes, Credit)>> {
        let Some(push) = self.pushes.recv().await else {
            if self.leaving {
                return Ok(None);
            }
            let closed = || ErrorKind::Disconnected.because("the subscription was closed");
            return Err(self.subscription.routes.lock().failure.clone().unwrap_or_else(closed));
        };
        push.map(Some).map_err(|e| *e)
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        self.subscription.routes.update(|routes| {
            if routes.get(self.key, self.cookie).is_some() {
                routes.all.remove(&self.key);
                routes.changed.insert(self.key);
            }
        });
    }
}
