//! Learning of new leaders: "A silent leader" in `docs/protocol/behaviour.md`.
//!
//! A hung or partitioned leader can't name its successor. A client of a cluster therefore keeps a
//! METADATA request waiting at two brokers, which respond when leaders change.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::{Cluster, Connection, Role};
use crate::protocol::{MetadataRequest, TopicSelection};
use crate::waiting::{Task, random};

/// The least time between a watch's requests, unless a response has news.
const INTERVAL: Duration = Duration::from_millis(250);

/// Limits connecting and waiting. The broker waits for up to a second of it.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Watches {
    /// No cached topic is from an earlier metadata epoch.
    pub read_at: u64,
    both: [Watch; 2],
    tasks: Option<[Task; 2]>,
}

#[derive(Default)]
struct Watch {
    node: u32,
    /// The connection and the broker's metadata epoch, if the last attempt has succeeded.
    working: Option<(Arc<Connection>, u64)>,
}

impl Cluster {
    /// Starts the watches, unless they are running.
    pub(super) fn start_watches(&self) {
        let start = |index| self.spawn(run(self.this.clone(), index));
        self.watches.lock().tasks.get_or_insert_with(|| [0, 1].map(start));
    }

    /// Returns the connection of the working watch that has seen the newest metadata.
    pub(super) fn watched(&self) -> Option<Arc<Connection>> {
        let watches = self.watches.lock();
        let working = watches.both.iter().filter_map(|watch| watch.working.as_ref());
        let serving = working.filter(|(live, _)| live.is_open() && !live.is_stopping());
        serving.max_by_key(|(_, epoch)| *epoch).map(|(live, _)| live.clone())
    }

    /// Connects a watch. After a failure, it moves to a random broker that neither watch has. A new
    /// watch prefers a broker that is connected.
    fn connect_watch(&self, index: usize) -> impl Future<Output = Option<Arc<Connection>>> + use<> {
        let (brokers, open) = (self.brokers(), self.dialer.connections(Some(Role::Produce)));
        let connected = |node| open.iter().find(|live| live.hello().node_id == node).cloned();
        let both = &mut self.watches.lock().both;
        if both[index].working.is_none() {
            let is_new = both[index].node == 0;
            let free = brokers.keys().copied().filter(|node| both.iter().all(|w| w.node != *node));
            let chosen = free.min_by_key(|node| (is_new && connected(*node).is_none(), random()));
            both[index].node = chosen.unwrap_or(both[index].node);
        }
        let (node, dialer) = (both[index].node, self.dialer.clone());
        let (live, address) = (connected(node), brokers.get(&node).cloned());
        async move {
            if live.is_some() {
                return live;
            }
            dialer.connect_for_watch(address?).await.filter(|live| live.hello().node_id == node)
        }
    }

    /// Checks the other connections after a watch's response. A broker without news may itself be cut
    /// off, so a PING must confirm its silent nodes.
    fn check_others(&self, watched: &Arc<Connection>, silent_nodes: &[u32], has_news: bool) {
        for other in self.dialer.connections(None).iter().filter(|c| !Arc::ptr_eq(c, watched)) {
            if has_news {
                self.leave_if_silent(other, silent_nodes);
            } else if silent_nodes.contains(&other.hello().node_id) {
                self.leave_if_silent(other, &[]);
            }
        }
    }

    /// Ends a connection to a silent broker, so that its requests go to the new leaders. A leader of
    /// a replicated partition keeps its connection, because the cluster decides when it has failed.
    fn leave_if_silent(&self, live: &Arc<Connection>, silent_nodes: &[u32]) {
        let node = live.hello().node_id;
        if silent_nodes.contains(&node) && !self.leads(node, 0) {
            live.give_up();
        } else if !self.leads(node, 2) {
            self.runtime.spawn(live.clone().give_up_unless_heard());
        }
    }
}

/// Runs a watch until the client is closed or dropped. It never owns the client while it waits,
/// because the two watches would keep it alive in turns.
async fn run(weak: Weak<Cluster>, index: usize) {
    let mut next = Instant::now() + INTERVAL; // a short-lived client opens no connection for this
    loop {
        sleep_until(next).await;
        next = Instant::now() + INTERVAL;
        let has_news = watch_once(&weak, index).await;
        let Some(cluster) = weak.upgrade().filter(|c| c.dialer.closed().is_none()) else { return };
        match has_news {
            Some(true) => next = Instant::now(),
            Some(false) => {}
            None => cluster.watches.lock().both[index].working = None,
        }
    }
}

/// Waits for a broker's response, and follows any new leaders. It returns whether there was news,
/// or `None` if the attempt has failed.
async fn watch_once(weak: &Weak<Cluster>, index: usize) -> Option<bool> {
    let deadline = Instant::now() + TIMEOUT;
    let connecting = weak.upgrade()?.connect_watch(index);
    let live = timeout_at(deadline, connecting).await.ok()??;
    let known = weak.upgrade()?.watches.lock().read_at;
    let Ok(response) = timeout_at(deadline, live.watch_leaders(known, TIMEOUT)).await else {
        weak.upgrade()?.leave_if_silent(&live, &[]);
        return None;
    };
    let response = response.ok()?;
    let epoch = response.metadata_epoch;
    weak.upgrade()?.watches.lock().both[index].working = Some((live.clone(), epoch));
    if response.same_leaders || epoch <= known {
        weak.upgrade()?.check_others(&live, &response.silent_nodes, false);
        return Some(false);
    }
    weak.upgrade()?.store_brokers(&response.brokers);
    let read = timeout(TIMEOUT, read_topics(weak, &live, epoch)).await;
    let cluster = weak.upgrade()?;
    if read != Ok(Some(())) {
        cluster.watches.lock().read_at = 0;
        return None;
    }
    cluster.check_others(&live, &response.silent_nodes, true);
    Some(true)
}

/// Refreshes the cached topics that are older than an epoch, from a broker that has reached it.
async fn read_topics(weak: &Weak<Cluster>, live: &Connection, epoch: u64) -> Option<()> {
    // This comes first, because a lookup may lower it during the requests.
    weak.upgrade()?.watches.update(|watches| watches.read_at = watches.read_at.max(epoch));
    // A name could create a deleted topic again.
    let (selection, ids) = (TopicSelection::IDS, weak.upgrade()?.topics_before(epoch));
    let mut request = MetadataRequest { selection, ids, ..Default::default() };
    let mut more = !request.ids.is_empty();
    while more {
        let page = live.ask(&request).await.ok()?;
        let cluster = weak.upgrade()?;
        page.topics.into_iter().for_each(|topic| cluster.refresh(topic, page.metadata_epoch));
        request.cursor = page.cursor;
        more = !request.cursor.is_empty();
    }
    Some(())
}
