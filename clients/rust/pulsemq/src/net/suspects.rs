//! Polling for the successors of a suspected broker, at the pace of the failure timeout.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, Role};
use crate::protocol::{MetadataRequest, PingRequest, TopicSelection};
use crate::waiting::{Task, random};
use crate::{Code, ErrorKind, Result};

/// The interval between polls grows with the outage. A response may take the longest interval.
const POLL_MIN: Duration = Duration::from_millis(25);
const POLL_MAX: Duration = Duration::from_secs(1);

/// Counts silence in ticks: a runtime that was blocked is not the broker's fault.
pub async fn watch(weak: Weak<Cluster>) {
    let mut polls = BTreeMap::<u32, Task>::new();
    while let Some(cluster) = weak.upgrade() {
        let open = cluster.dialer.connections(None);
        let to_ping = cluster.silence.lock().count(&open);
        for live in to_ping {
            live.tell(&PingRequest::default());
        }
        polls.retain(|_, poll| !poll.0.is_finished());
        let suspects = cluster.silence.lock().suspects(&open);
        for node in suspects {
            polls.entry(node).or_insert_with(|| cluster.spawn(poll_about(weak.clone(), node)));
        }
        let tick = cluster.silence.lock().tick();
        drop((cluster, open)); // the client may be dropped in the meantime
        sleep(tick).await;
    }
}

/// Polls until a broker leads nothing or is no longer suspected.
async fn poll_about(weak: Weak<Cluster>, node: u32) {
    let began = Instant::now();
    while let Some(cluster) = weak.upgrade().filter(|cluster| is_suspected(cluster, node)) {
        if !cluster.led_by(node).is_empty() {
            _ = timeout(POLL_MAX, poll(&cluster, node)).await;
        }
        if cluster.led_by(node).is_empty() {
            cluster.silence.lock().dismiss(node);
            return leave_if_deposed(&cluster, node);
        }
        drop(cluster);
        sleep((began.elapsed() / 16).clamp(POLL_MIN, POLL_MAX)).await;
    }
}

fn is_suspected(cluster: &Cluster, node: u32) -> bool {
    let open = cluster.dialer.connections(None);
    cluster.silence.lock().suspects(&open).contains(&node)
}

/// Refreshes a broker's topics from another one. If nothing has changed, the response is small.
async fn poll(cluster: &Cluster, node: u32) -> Result<()> {
    let connected: Vec<_> = cluster.serving(Role::Produce).map(|c| c.hello().node_id).collect();
    let others = cluster.nodes().into_iter().filter(|id| *id != node);
    let drawn = others.min_by_key(|id| (cluster.is_silent(*id), !connected.contains(id), random()));
    let other = cluster.node(Role::Produce, drawn.unwrap_or(0)).await?;
    let mut request = MetadataRequest { selection: TopicSelection::NAMES, ..Default::default() };
    let current = other.ask(&request).await?;
    cluster.silence.lock().learn(current.failure_timeout_ms);
    if cluster.silence.lock().polled_epochs.get(&node) == Some(&current.metadata_epoch) {
        return Ok(());
    }
    request.names = cluster.led_by(node);
    let answer = other.ask(&request).await?;
    for topic in answer.topics.into_iter().filter(|t| t.error.code == Code::NONE) {
        cluster.store(topic);
    }
    if answer.cursor.is_empty() {
        cluster.silence.lock().polled_epochs.insert(node, current.metadata_epoch);
    }
    Ok(())
}

/// Silence alone proves nothing after so short a time: the broker or the link may be slow.
fn leave_if_deposed(cluster: &Cluster, node: u32) {
    let open = cluster.dialer.connections(None);
    if !cluster.silence.lock().is_deposed(node, &open) {
        return;
    }
    for live in open.iter().filter(|live| live.hello().node_id == node) {
        let text = format!("node {node} stopped responding while other nodes still respond");
        live.end(ErrorKind::Disconnected.because(text));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::net::fake::Fake;
    use crate::protocol::{HeartbeatRequest, MetadataPartition, ProduceRequest};

    const MS: Duration = Duration::from_millis(1);

    async fn start(timeout_ms: u32) -> (Fake, Arc<Cluster>) {
        let (fake, cluster) = Fake::start(1).await;
        fake.0.lock().failure_timeout_ms = timeout_ms;
        cluster.doubt("t");
        cluster.topic("t").await.unwrap();
        sleep(300 * MS).await;
        (fake, cluster)
    }

    fn elect_node_2(fake: &Fake) {
        let elected = MetadataPartition { leader: 2, leader_epoch: 2, ..Default::default() };
        fake.0.lock().partitions[0] = elected;
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_reaches_the_new_leader_soon_after_the_election() {
        for timeout_ms in [100, 300] {
            for fault in ["silent", "dialing", "isolated"] {
                let (fake, cluster) = start(timeout_ms).await;
                if fault != "isolated" {
                    fake.0.lock().silent.push(1);
                }
                let role = if fault == "dialing" { Role::Consume } else { Role::Produce };
                let place = cluster.topic("t").await.unwrap().place(0);
                let _call = Task(tokio::spawn(async move {
                    let request = ProduceRequest::default();
                    let attempt = || cluster.with_leader(role, &place, |live| live.ask(&request));
                    _ = crate::waiting::retry(Duration::MAX, attempt).await;
                }));
                for _ in 0..timeout_ms + 60 {
                    sleep(MS).await;
                    let calls = std::mem::take(&mut fake.0.lock().calls);
                    calls.iter().for_each(|call| call.reject(Code::NOT_LEADER));
                }
                elect_node_2(&fake);
                let elected = Instant::now();
                assert_eq!(fake.next::<ProduceRequest>().await.node, 2);
                assert!(elected.elapsed() <= 40 * MS, "{fault}: {:?}", elected.elapsed());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn polls_avoid_another_silent_broker() {
        let (fake, cluster) = start(300).await;
        cluster.node(Role::Produce, 3).await.unwrap();
        let mut unanswered = Vec::new();
        for node in [1, 2] {
            let live = cluster.node(Role::Produce, node).await.unwrap();
            fake.0.lock().silent.push(node);
            unanswered.push((live.ask(&HeartbeatRequest::default()), live));
        }
        sleep(700 * MS).await;
        for _ in 0..20 {
            let polled = timeout(10 * MS, poll(&cluster, 1)).await;
            assert!(matches!(polled, Ok(Ok(()))), "expected a response from node 3");
        }
        assert!(unanswered.iter().all(|(_, live)| live.is_open()));
    }

    #[tokio::test(start_paused = true)]
    async fn polls_connect_to_another_broker_if_all_connected_ones_are_silent() {
        for _ in 0..20 {
            let (fake, cluster) = start(300).await;
            let live = cluster.node(Role::Produce, 2).await.unwrap();
            fake.0.lock().silent.push(2);
            let _unanswered = live.ask(&HeartbeatRequest::default());
            sleep(700 * MS).await;
            let polled = timeout(10 * MS, poll(&cluster, 1)).await;
            assert!(matches!(polled, Ok(Ok(()))), "expected a response from node 3");
        }
    }

    /// Node 1 leads nothing, so its connection stays open for about 2 seconds.
    #[tokio::test(start_paused = true)]
    async fn a_lookup_in_flight_to_a_silent_broker_is_also_sent_to_another() {
        let (fake, cluster) = start(300).await;
        elect_node_2(&fake);
        cluster.doubt("t");
        cluster.topic("t").await.unwrap();
        let live = cluster.node(Role::Produce, 1).await.unwrap();
        fake.0.lock().silent.push(1);
        cluster.doubt("t");
        let lookups = async { tokio::join!(cluster.topic("t"), cluster.topic("u")) };
        let found = timeout(700 * MS, lookups).await;
        assert!(matches!(found, Ok((Ok(_), Ok(_)))), "expected responses from another node");
        assert!(live.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn lookups_avoid_a_silent_broker_which_stays_connected() {
        let (fake, cluster) = start(300).await;
        for node in 1..=3 {
            cluster.node(Role::Produce, node).await.unwrap();
        }
        // The first connection is the one that a lookup uses while all brokers respond.
        let live = cluster.any(Role::Produce).await.unwrap();
        let node = live.hello().node_id;
        fake.0.lock().silent.push(node);
        let _unanswered = live.ask(&HeartbeatRequest::default());
        sleep(700 * MS).await;
        for mark_stale in [Cluster::doubt, Cluster::suspect] {
            for _ in 0..30 {
                mark_stale(&cluster, "t");
                let found = timeout(10 * MS, cluster.topic("t")).await;
                assert!(matches!(found, Ok(Ok(_))), "expected a response from another node");
            }
        }
        assert!(live.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_broker_keeps_its_connection() {
        for leads in [true, false] {
            let (fake, cluster) = start(100).await;
            if !leads {
                elect_node_2(&fake);
                cluster.doubt("t");
                cluster.topic("t").await.unwrap();
            }
            let live = cluster.node(Role::Coordinate, 1).await.unwrap();
            let _unanswered = live.ask(&HeartbeatRequest::default());
            fake.0.lock().silent.push(1);
            sleep(1000 * MS).await;
            assert!(live.is_open());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_client_leaves_a_silent_broker() {
        let (fake, cluster) = start(300).await;
        let live = cluster.node(Role::Produce, 1).await.unwrap();
        fake.0.lock().silent.push(1);
        elect_node_2(&fake);
        sleep(3000 * MS).await;
        assert!(!live.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_connections_share_the_pings() {
        let (fake, cluster) = start(300).await;
        let mut unanswered = Vec::new();
        for role in [Role::Produce, Role::Coordinate] {
            let live = cluster.node(role, 1).await.unwrap();
            unanswered.push(live.ask(&HeartbeatRequest::default()));
        }
        sleep(4500 * MS).await;
        let pings = fake.0.lock().pings;
        assert!((18..=22).contains(&pings), "expected about 20 pings, got {pings}");
    }
}
