//! Leaving a broker that hangs: "A silent leader" in `docs/protocol/behaviour.md`.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Cluster, Connection, Role};
use crate::protocol::{MetadataRequest, PingRequest, TopicSelection};
use crate::waiting::random;
use crate::{Code, ErrorKind, Result};

const TICK: Duration = Duration::from_millis(250);
const PING_TICKS: u32 = 3;
const STALLED_TICKS: u32 = 8;
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// Counts silence in ticks: a runtime that was blocked is not the broker's fault.
pub async fn watch(weak: Weak<Cluster>) {
    let mut suspects = None;
    loop {
        sleep(TICK).await;
        let Some(cluster) = weak.upgrade() else { return };
        if cluster.nodes().len() < 2 {
            continue;
        }
        if cluster.silence.lock().timeout.is_some() {
            suspects.get_or_insert_with(|| cluster.spawn(super::suspects::watch(weak.clone())));
        }
        for node in probe(&cluster.dialer.connections(None)) {
            // After a failure another broker is drawn at the next tick.
            _ = timeout(ANSWER_WAIT, leave_if_deposed(&cluster, node)).await;
        }
    }
}

/// Counts one tick, pings the silent connections and returns the stalled nodes. Traffic from a
/// broker also counts for its idle connections. Those are pinged a tick later, so that the response
/// on a busy connection arrives first.
fn probe(open: &[Arc<Connection>]) -> BTreeSet<u32> {
    let heard = open.iter().filter(|live| live.silent_ticks.load(Relaxed) == 0);
    let heard: BTreeSet<_> = heard.map(|live| live.hello().node_id).collect();
    let mut stalled = BTreeSet::new();
    for live in open {
        let (node, idle) = (live.hello().node_id, live.is_idle());
        if idle && heard.contains(&node) {
            live.silent_ticks.store(0, Relaxed);
        }
        let ticks = live.silent_ticks.fetch_add(1, Relaxed) + 1;
        if ticks == PING_TICKS + 1 || (ticks == PING_TICKS && !idle) {
            live.tell(&PingRequest::default());
        } else if ticks >= STALLED_TICKS {
            stalled.insert(node);
        }
    }
    stalled
}

async fn leave_if_deposed(cluster: &Cluster, node: u32) -> Result<()> {
    let drawn = cluster.nodes().into_iter().filter(|id| *id != node).min_by_key(|_| random());
    let other = cluster.node(Role::Produce, drawn.unwrap_or(0)).await?;
    let (selection, names) = (TopicSelection::NAMES, cluster.led_by(node));
    let answer = other.ask(&MetadataRequest { selection, names, ..Default::default() }).await?;
    let mut leads = false;
    for topic in answer.topics.into_iter().filter(|t| t.error.code == Code::NONE) {
        leads |= topic.partitions.iter().any(|p| p.leader == node && p.replicas.len() > 1);
        cluster.store(topic);
    }
    for live in cluster.dialer.connections(None) {
        let stalled = live.silent_ticks.load(Relaxed) >= STALLED_TICKS;
        if !leads && stalled && live.hello().node_id == node {
            let text = format!("node {node} stopped responding while other nodes still respond");
            live.end(ErrorKind::Disconnected.because(text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::fake::Fake;
    use crate::protocol::HeartbeatRequest;

    #[tokio::test(start_paused = true)]
    async fn idle_connections_share_the_pings_of_a_busy_one() {
        let (fake, cluster) = Fake::start(1).await;
        let idle = cluster.node(Role::Produce, 1).await.unwrap();
        let busy = cluster.node(Role::Coordinate, 1).await.unwrap();
        let _unanswered = busy.ask(&HeartbeatRequest::default());
        sleep(9 * TICK + TICK / 2).await;
        assert_eq!(fake.0.lock().pings, 3);

        // When the broker hangs, the idle connection is closed as soon as the busy one.
        fake.0.lock().silent.push(1);
        sleep(7 * TICK).await;
        assert!(idle.is_open() && busy.is_open());
        sleep(TICK).await;
        assert!(!idle.is_open() && !busy.is_open());
    }
}
