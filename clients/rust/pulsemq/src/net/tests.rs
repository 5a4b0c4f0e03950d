//! Planned operations. The clock is paused, so any backoff shows as elapsed time.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::fake::{Call, Fake};
use super::{Cluster, Role};
use crate::protocol::*;
use crate::records::Builder;
use crate::{Compression, GroupConsumer, Message, Producer, QueueConsumer};

const MS: Duration = Duration::from_millis(1);

fn redirect(call: &Call, node_id: u32, leader_epoch: i32) {
    let leader = Some(LeaderHint { node_id, leader_epoch, ..Default::default() });
    call.fail(&Failure { code: Code::NOT_LEADER, leader, ..Default::default() });
}

fn elect(fake: &Fake, leader: u32, leader_epoch: i32) {
    fake.0.lock().partitions[0] = MetadataPartition { leader, leader_epoch, ..Default::default() };
}

async fn at_once<R: Request>(fake: &Fake, node: u32) -> Call {
    let (start, call) = (Instant::now(), fake.next::<R>().await);
    assert_eq!((call.node, start.elapsed()), (node, Duration::ZERO), "command {}", R::COMMAND);
    call
}

fn send(cluster: &Arc<Cluster>) {
    let producer = Producer::new(cluster, Default::default()).unwrap();
    tokio::spawn(async move { producer.send(Message::new("t", "")).await });
}

/// Starts a call that is retried, and that uses the cached leader.
async fn call_leader(cluster: &Arc<Cluster>) {
    let (cluster, place) = (cluster.clone(), cluster.topic("t").await.unwrap().place(0));
    tokio::spawn(async move {
        let request = ProduceRequest::default();
        let attempt = || cluster.with_leader(Role::Produce, &place, |live| live.ask(&request));
        crate::waiting::retry(Duration::MAX, attempt).await
    });
}

async fn assign_partition(fake: &Fake) {
    let partitions = vec![AssignedPartition::default()];
    let topics = vec![AssignedTopic { name: "t".into(), partitions, ..Default::default() }];
    let assignment = GroupAssignment { topics, ..Default::default() };
    let join = at_once::<JoinGroupRequest>(fake, 1).await;
    join.respond(&JoinGroupResponse { assignment, ..Default::default() });
}

fn one_record() -> bytes::Bytes {
    let mut records = Builder::default();
    records.add(&Message::new("t", ""), usize::MAX);
    records.seal().build(Compression::None, Default::default())
}

#[tokio::test(start_paused = true)]
async fn every_receiver_of_a_hint_follows_it_at_once() {
    for node in [1, 2] {
        let (fake, cluster) = Fake::start(1).await;
        send(&cluster);
        send(&cluster);
        for call in [fake.next::<ProduceRequest>().await, fake.next::<ProduceRequest>().await] {
            redirect(&call, node, 2);
            at_once::<ProduceRequest>(&fake, node).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_hint_without_a_newer_epoch_is_followed_by_a_backoff() {
    let (fake, cluster) = Fake::start(1).await;
    send(&cluster);
    let start = Instant::now();
    for _ in 0..6 {
        redirect(&fake.next::<ProduceRequest>().await, 2, 2);
    }
    assert!(start.elapsed() >= 30 * MS);
}

#[tokio::test(start_paused = true)]
async fn older_metadata_replaces_a_hint_only_after_a_second() {
    let (fake, cluster) = Fake::start(1).await;
    send(&cluster);
    redirect(&fake.next::<ProduceRequest>().await, 2, 2);
    let call = at_once::<ProduceRequest>(&fake, 2).await;
    cluster.doubt("t");
    assert_eq!(cluster.topic("t").await.unwrap().partitions[0].leader, 2);
    sleep(1000 * MS).await;
    redirect(&call, 1, 1);
    assert_eq!(fake.next::<ProduceRequest>().await.node, 1);
}

#[tokio::test(start_paused = true)]
async fn a_newer_leader_ends_a_running_backoff() {
    let (fake, cluster) = Fake::start(1).await;
    send(&cluster);
    fake.next::<ProduceRequest>().await.reject(Code::PARTITION_UNAVAILABLE);
    sleep(MS).await;
    elect(&fake, 2, 2);
    cluster.doubt("t");
    cluster.topic("t").await.unwrap();
    at_once::<ProduceRequest>(&fake, 2).await;
}

#[tokio::test(start_paused = true)]
async fn another_node_is_asked_at_once_when_the_leader_stops() {
    for closed in [false, true] {
        let (fake, cluster) = Fake::start(1).await;
        elect(&fake, 2, 2);
        fake.0.lock().down.push(1);
        if closed {
            fake.disconnect(1);
            sleep(MS).await;
        }
        call_leader(&cluster).await;
        at_once::<ProduceRequest>(&fake, 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lookup_that_a_stopping_node_rejects_goes_to_another_node() {
    let (fake, cluster) = Fake::start(1).await;
    fake.0.lock().down.push(1);
    cluster.topic("other").await.unwrap();
    fake.0.lock().down.extend([2, 3]);
    assert_eq!(cluster.topic("third").await.err().unwrap().code(), Code::SHUTTING_DOWN);
}

#[tokio::test(start_paused = true)]
async fn a_request_does_not_wait_for_a_connection_to_a_former_leader() {
    let (fake, cluster) = Fake::start(1).await;
    elect(&fake, 2, 2);
    fake.0.lock().silent.push(1);
    fake.disconnect(1);
    sleep(MS).await;
    call_leader(&cluster).await;
    sleep(10 * MS).await;
    at_once::<ProduceRequest>(&fake, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_redirect_ends_the_reconnect_backoff_of_its_node() {
    let (fake, cluster) = Fake::start(1).await;
    fake.0.lock().down.push(2);
    assert!(cluster.node(Role::Produce, 2).await.is_err());
    fake.0.lock().down.clear();
    send(&cluster);
    redirect(&fake.next::<ProduceRequest>().await, 2, 2);
    at_once::<ProduceRequest>(&fake, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_group_follows_redirects_when_it_commits_fetches_and_leaves() {
    let (fake, cluster) = Fake::start(1).await;
    let group = GroupConsumer::new(&cluster, "g", &["t"], Default::default()).unwrap();
    assign_partition(&fake).await;
    let offsets = FetchOffsetsResponse { items: vec![Default::default()], ..Default::default() };
    at_once::<FetchOffsetsRequest>(&fake, 1).await.respond(&offsets);
    let records = FetchResponse { batches: one_record(), high_watermark: 2, ..Default::default() };
    at_once::<FetchRequest>(&fake, 1).await.respond(&records);
    group.recv().await.unwrap().unwrap();
    let (committed, ()) = tokio::join!(group.commit(), async {
        redirect(&at_once::<CommitOffsetRequest>(&fake, 1).await, 2, 2);
        let done = CommitOffsetResponse { items: vec![Default::default()], ..Default::default() };
        at_once::<CommitOffsetRequest>(&fake, 2).await.respond(&done);
    });
    committed.unwrap();
    redirect(&at_once::<FetchRequest>(&fake, 1).await, 2, 2);
    at_once::<FetchRequest>(&fake, 2).await;
    drop(group);
    redirect(&at_once::<LeaveGroupRequest>(&fake, 1).await, 3, 2);
    at_once::<LeaveGroupRequest>(&fake, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_closing_worker_extends_and_acks_at_the_new_leader_and_leaves_at_once() {
    let (fake, cluster) = Fake::start(1).await;
    let worker = QueueConsumer::new(&cluster, "g", &["t"], Default::default()).unwrap();
    assign_partition(&fake).await;
    let accept_lease = async || {
        let call = at_once::<LeaseRequest>(&fake, 1).await;
        call.respond(&LeaseResponse::default());
        call
    };
    let subscription = accept_lease().await;
    while accept_lease().await.request::<LeaseRequest>().credit_records == 0 {}
    subscription.respond(&LeasedPush {
        timeout_ms: 30_000,
        leases: vec![LeasedRange { next_offset: 1, attempt: 1, ..Default::default() }],
        batches: one_record(),
        ..Default::default()
    });
    let job = worker.recv().await.unwrap().unwrap();
    drop(worker);
    assert_eq!(accept_lease().await.request::<LeaseRequest>().remove.len(), 1);
    sleep(250 * MS).await;
    redirect(&at_once::<SettleRequest>(&fake, 1).await, 2, 2);
    let extension = at_once::<SettleRequest>(&fake, 2).await;
    assert_eq!(extension.request::<SettleRequest>().ranges[0].outcome, Settlement::EXTEND);
    let done = SettleResponse { ranges: vec![Default::default()], ..Default::default() };
    extension.respond(&done);
    sleep(MS).await;
    let acked = job.ack();
    elect(&fake, 3, 3);
    at_once::<SettleRequest>(&fake, 2).await.reject(Code::SHUTTING_DOWN);
    let retry = at_once::<SettleRequest>(&fake, 3).await;
    sleep(MS).await; // a watch learns that the group's coordinator has moved too
    retry.respond(&done);
    acked.await.unwrap();
    assert!(accept_lease().await.request::<LeaseRequest>().close);
    at_once::<LeaveGroupRequest>(&fake, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_short_delivery_timeout_leaves_time_to_replace_a_silent_connection() {
    let (fake, cluster) = Fake::start(1).await;
    let options = crate::ProducerOptions { delivery_timeout: 8000 * MS, ..Default::default() };
    let _producer = Producer::new(&cluster, options).unwrap();
    let live = cluster.any(Role::Produce).await.unwrap();
    fake.0.lock().silent.extend([1, 2, 3]);
    sleep(4000 * MS).await;
    assert!(!live.is_open());
}

#[tokio::test(start_paused = true)]
async fn an_address_that_leads_to_the_wrong_node_is_dialed_again_after_a_backoff() {
    for node in [1, 2] {
        let (fake, cluster) = Fake::start(1).await;
        fake.0.lock().routes.insert(node, 3);
        for _ in 0..2 {
            let e = cluster.node(Role::Consume, node).await.err().unwrap();
            assert!(e.to_string().contains("found node 3"), "{e}");
            fake.0.lock().routes.clear();
        }
        assert!(cluster.dialer.connections(Some(Role::Consume)).is_empty());
        assert_eq!(cluster.dialer.answered(3), None);
        sleep(100 * MS).await;
        assert_eq!(cluster.node(Role::Consume, node).await.unwrap().hello().node_id, node);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_stays_connected_at_its_own_address_or_a_seed() {
    for seed in [1, 9] {
        let (fake, _) = Fake::start(1).await;
        let cluster = Cluster::new(vec![("fake".into(), seed)], Default::default());
        _ = cluster.dialer.fake.set(fake.clone());
        fake.0.lock().routes.insert(seed.into(), 2);
        cluster.topic("t").await.unwrap();
        fake.0.lock().routes.insert(seed.into(), 1);
        fake.0.lock().down.push(2);
        let e = cluster.node(Role::Consume, 2).await.err().unwrap();
        assert!(e.to_string().contains("found node 1"), "{e}");
        assert_eq!(cluster.dialer.connections(Some(Role::Consume)).len(), 1);
    }
}

#[cfg(feature = "security")]
#[tokio::test(start_paused = true)]
async fn a_token_is_not_sent_unencrypted_to_an_advertised_host() {
    let login = Some(crate::Login::token(|| async { Ok::<_, crate::Error>(String::new()) }));
    let ((fake, _), options) =
        (Fake::start(1).await, crate::ConnectOptions { login, ..Default::default() });
    let cluster = Cluster::new(vec![("localhost".into(), 1)], options);
    elect(&fake, 2, 2); // node 1 is also reachable at the seed's address
    _ = cluster.dialer.fake.set(fake);
    let (producer, began) = (Producer::new(&cluster, Default::default()).unwrap(), Instant::now());
    let e = producer.send(Message::new("t", "")).await.unwrap_err();
    assert!(e.to_string().starts_with("the token would be sent to fake unencrypted"), "{e}");
    assert_eq!(began.elapsed(), Duration::ZERO, "the error must not be retried");
}

#[tokio::test(start_paused = true)]
async fn a_broker_before_0_9_is_rejected() {
    for (release, accepted) in
        [("0.8.2", false), ("v0.3.0", false), ("0.9.0", true), ("0.10.0", true)]
    {
        let fake = Fake::default();
        fake.0.lock().release = release.into();
        let cluster = super::Cluster::new(vec![("fake".into(), 1)], Default::default());
        _ = cluster.dialer.fake.set(fake);
        match cluster.topic("t").await {
            Ok(_) => assert!(accepted, "{release}"),
            Err(e) => assert!(!accepted && e.to_string().contains("upgrade it to 0.9"), "{e}"),
        }
    }
}
