//! Failovers. The clock is paused, so any delay shows as elapsed time.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::fake::Fake;
use super::{Cluster, Role};
use crate::protocol::*;
use crate::waiting::{Task, retry};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The time from a leader's failure to the election of its successor.
const ELECTION: Duration = Duration::from_millis(360);

fn elect(fake: &Fake, leader: u32, leader_epoch: i32) {
    let elected =
        MetadataPartition { leader, leader_epoch, replicas: vec![1, 2, 3], ..Default::default() };
    fake.0.update(|state| state.partitions[0] = elected);
}

/// Starts a request that is retried at the leader of the topic `t`.
fn call_leader(cluster: &Arc<Cluster>, role: Role) -> Task {
    let (cluster, place) = (cluster.clone(), cluster.known("t").unwrap().place(0));
    Task(tokio::spawn(async move {
        let request = ProduceRequest::default();
        let attempt = || cluster.with_leader(role, &place, |live| live.ask(&request));
        _ = retry(Duration::MAX, attempt).await;
    }))
}

/// Replaces node 1 during a request, and returns the time from the election to the retry at node 2.
async fn fail_over(fake: &Fake, cluster: &Arc<Cluster>, role: Role) -> Duration {
    fake.0.lock().silent.push(1);
    let _call = call_leader(cluster, role);
    sleep(ELECTION).await;
    elect(fake, 2, 2);
    let elected = Instant::now();
    assert_eq!(fake.next::<ProduceRequest>().await.node, 2);
    elected.elapsed()
}

#[tokio::test(start_paused = true)]
async fn a_request_leaves_a_silent_leader_at_the_election() {
    // Only the connection for producing is open, so the other request is still connecting.
    for role in [Role::Produce, Role::Consume] {
        for idle_ms in (0..3000).step_by(170) {
            let (fake, cluster) = Fake::start(1).await;
            sleep(idle_ms * MS).await;
            let delay = fail_over(&fake, &cluster, role).await;
            assert!(delay <= 20 * MS, "{delay:?} after {idle_ms} ms of idling");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_fails_over_if_brokers_ignore_its_watches() {
    let (fake, cluster) = Fake::start(1).await;
    fake.0.lock().ignores_watches = true;
    sleep(SECOND).await;
    let delay = fail_over(&fake, &cluster, Role::Produce).await;
    assert!(delay <= 1800 * MS, "{delay:?}");
}

#[tokio::test(start_paused = true)]
async fn a_deleted_topic_does_not_keep_the_connection_to_a_silent_leader() {
    let (fake, cluster) = Fake::start(1).await;
    let live = cluster.node(Role::Consume, 1).await.unwrap();
    sleep(SECOND).await;
    fake.0.lock().topic_error.code = Code::UNKNOWN_TOPIC;
    fake.0.lock().silent.push(1);
    elect(&fake, 2, 2);
    sleep(MS).await;
    assert!(!live.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_lookup_leaves_a_silent_broker_that_leads_nothing() {
    let (fake, cluster) = Fake::start(1).await;
    fake.0.lock().ignores_watches = true; // no broker lists the silent one
    fake.0.lock().partitions[0].leader = 0;
    cluster.doubt("t");
    cluster.topic("t").await.unwrap();
    sleep(SECOND).await;
    let node = cluster.any(Role::Produce).await.unwrap().hello().node_id;
    fake.0.lock().silent.push(node);
    retry(4 * SECOND, || cluster.topic("u")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_ping_confirms_a_silent_node_that_is_listed_without_news() {
    let (fake, cluster) = Fake::start(1).await;
    sleep(SECOND).await;
    let live = cluster.node(Role::Consume, 3).await.unwrap();
    fake.0.lock().silent.push(3);
    sleep(1400 * MS).await;
    assert!(live.is_open(), "the client must wait for the PING");
    sleep(1200 * MS).await;
    assert!(!live.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_slow_leader_keeps_its_connection() {
    let (fake, cluster) = Fake::start(1).await;
    let live = cluster.node(Role::Produce, 1).await.unwrap();
    elect(&fake, 1, 2);
    sleep(SECOND).await;
    fake.0.lock().silent.push(1);
    for epoch in 3..8 {
        elect(&fake, 1, epoch);
        sleep(SECOND).await;
    }
    assert!(live.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_former_leader_that_responds_keeps_its_connection() {
    let (fake, cluster) = Fake::start(1).await;
    let live = cluster.node(Role::Consume, 1).await.unwrap();
    sleep(SECOND).await;
    elect(&fake, 2, 2);
    sleep(5 * SECOND).await;
    assert!(live.is_open());
    assert_eq!(cluster.known("t").unwrap().partitions[0].leader, 2);
}

#[tokio::test(start_paused = true)]
async fn a_watch_does_not_delay_a_batch_that_needs_the_whole_window() {
    let (fake, cluster) = Fake::start(1).await;
    sleep(1500 * MS).await;
    let live = cluster.watched().unwrap();
    let send = |size| {
        drop(live.ask(&ProduceRequest { batch: vec![0; size].into(), ..Default::default() }));
        timeout(MS, fake.next::<ProduceRequest>())
    };
    let first = send(1).await.unwrap();
    first.push(&CreditPush { window_bytes: 100, window_requests: 1024, ..Default::default() });
    first.respond(&ProduceResponse::default());
    sleep(MS).await;
    assert!(send(1000).await.is_ok(), "the batch must not wait for the watch");
    assert!(send(1000).await.is_err(), "the next batch must wait for the window");
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_sends_few_watches() {
    for (ignores_watches, expected) in [(false, 100..=122), (true, 400..=482)] {
        let (fake, _cluster) = Fake::start(1).await;
        fake.0.lock().ignores_watches = ignores_watches;
        sleep(60 * SECOND).await;
        let watches = fake.0.lock().watches;
        assert!(expected.contains(&watches), "{watches} watches in a minute");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_watch_does_not_mark_its_broker_as_stopping() {
    let (fake, cluster) = Fake::start(1).await;
    sleep(1500 * MS).await;
    let live = cluster.watched().unwrap();
    fake.0.lock().down.extend([1, 2, 3]);
    sleep(2 * SECOND).await;
    assert!(cluster.watched().is_none());
    assert!(live.is_open() && !live.is_stopping());
}

#[tokio::test(start_paused = true)]
async fn the_watches_do_not_keep_a_dropped_client_alive() {
    for silent in [vec![], vec![2, 3]] {
        let (fake, cluster) = Fake::start(1).await;
        fake.0.lock().silent = silent;
        sleep(1500 * MS).await;
        let live = cluster.node(Role::Produce, 1).await.unwrap();
        drop(cluster);
        assert!(!live.is_open());
    }
}

#[cfg(feature = "security")]
#[tokio::test(start_paused = true)]
async fn a_watch_does_not_repeat_a_rejected_password_or_use_up_its_grace_period() {
    let login = Some(crate::Login::user("anna", "old"));
    let options = crate::ConnectOptions { login, ..Default::default() };
    let (fake, cluster) = Fake::start_with(1, options).await;
    fake.0.lock().mechanisms.push("SCRAM-SHA-256".into());
    let reject = async || {
        let code = Code::UNAUTHENTICATED;
        let wrong = Failure { code, credentials_invalid: true, ..Default::default() };
        fake.next::<AuthRequest>().await.fail(&wrong);
    };
    reject().await;
    sleep(59 * SECOND).await;
    assert!(fake.0.lock().calls.is_empty(), "the watch must not authenticate again");
    let e = tokio::join!(cluster.node(Role::Consume, 1), reject()).0.err().unwrap();
    assert!(e.temporary(), "{e}");
}

#[cfg(feature = "security")]
#[tokio::test(start_paused = true)]
async fn a_watch_retries_a_rejected_token_after_a_minute() {
    let login = Some(crate::Login::token(|| async { Ok::<_, String>("expired".into()) }));
    let options =
        crate::ConnectOptions { login, allow_plaintext_token: true, ..Default::default() };
    let (fake, _cluster) = Fake::start_with(1, options).await;
    fake.0.lock().mechanisms.push("BEARER".into());
    let rejection = Failure { code: Code::UNAUTHENTICATED, ..Default::default() };
    fake.next::<AuthRequest>().await.fail(&rejection);
    sleep(59 * SECOND).await;
    assert!(fake.0.lock().calls.is_empty(), "the watch must not authenticate again yet");
    let retry = timeout(2 * SECOND, fake.next::<AuthRequest>()).await;
    assert!(retry.is_ok(), "the watch must authenticate again after a minute");
}

#[cfg(feature = "security")]
#[tokio::test(start_paused = true)]
async fn a_client_without_connections_does_not_repeat_a_rejected_token() {
    let login = Some(crate::Login::token(|| async { Ok::<_, String>("expired".into()) }));
    let options =
        crate::ConnectOptions { login, allow_plaintext_token: true, ..Default::default() };
    let (fake, cluster) = Fake::start_with(1, options).await;
    fake.0.lock().mechanisms.push("BEARER".into());
    let rejection = Failure { code: Code::UNAUTHENTICATED, ..Default::default() };
    fake.next::<AuthRequest>().await.fail(&rejection);
    for live in cluster.dialer.connections(None) {
        live.give_up();
    }
    sleep(180 * SECOND).await;
    assert!(fake.0.lock().calls.is_empty(), "the watch must not authenticate again");
}
