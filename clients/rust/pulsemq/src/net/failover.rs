//! Leaving a broker that hangs: "A silent leader" in `docs/protocol/behaviour.md`.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Cluster, Role};
use crate::protocol::{MetadataRequest, PingRequest, TopicSelection};
use crate::waiting::random;
use crate::{Code, ErrorKind, Result};

const TICK: Duration = Duration::from_millis(250);
const PING_TICKS: u32 = 3;
const STALLED_TICKS: u32 = 8;
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// Counts silence in ticks: a runtime that was blocked is not the broker's fault.
pub async fn watch(cluster: Weak<Cluster>) {
    loop {
        sleep(TICK).await;
        let Some(cluster) = cluster.upgrade() else { return };
        if cluster.nodes().len() < 2 {
            continue;
        }
        let mut stalled = BTreeSet::new();
        for live in cluster.dialer.connections(None) {
            match live.silent_ticks.fetch_add(1, Relaxed) + 1 {
                PING_TICKS => live.tell(&PingRequest::default()),
                STALLED_TICKS.. => _ = stalled.insert(live.hello().node_id),
                _ => {}
            }
        }
        for node in stalled {
            // After a failure another broker is drawn at the next tick.
            _ = timeout(ANSWER_WAIT, leave_if_deposed(&cluster, node)).await;
        }
    }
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
