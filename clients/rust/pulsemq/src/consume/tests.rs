//! Fetching, waiting in a subscription and committing, on a paused clock.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use futures_core::Stream;
use tokio::time::{Instant, sleep, timeout};

use crate::net::fake::{Call, Fake, batch};
use crate::protocol::*;
use crate::{Consumer, ConsumerOptions, GroupConsumer, GroupDelivery, GroupOptions, Message};

const SECOND: Duration = Duration::from_secs(1);

/// A consumer whose partitions have all caught up.
struct Waiting {
    fake: Fake,
    consumer: Consumer,
    subscription: Call,
    added: Vec<SubscribePartition>,
}

async fn open(partitions: usize, options: ConsumerOptions) -> (Fake, Consumer) {
    let (fake, cluster) = Fake::start(partitions).await;
    (fake, Consumer::open(&cluster, &["t"], options, false).await.unwrap())
}

impl Waiting {
    async fn start(partitions: usize, options: ConsumerOptions) -> Self {
        let (fake, consumer) = open(partitions, options).await;
        for _ in 0..partitions {
            let fetch = fake.next::<FetchRequest>().await;
            assert_eq!(fetch.request::<FetchRequest>().max_wait_ms, 0);
            fetch.respond(&FetchResponse::default());
        }
        sleep(SECOND).await;
        let subscription = fake.next::<SubscribeRequest>().await;
        subscription.respond(&SubscribeResponse::default());
        let mut test = Self { fake, consumer, subscription, added: Vec::new() };
        test.added = test.change().await.add;
        assert_eq!(test.added.len(), partitions, "one request must add all partitions");
        test
    }

    async fn change(&self) -> SubscribeRequest {
        let call = self.fake.next::<SubscribeRequest>().await;
        call.respond(&SubscribeResponse::default());
        call.request()
    }

    fn push(&self, partition: u32, offset: i64, bytes: usize) {
        let cookie = self.added[partition as usize].cookie;
        let batches = batch(offset, &Message::new("t", &vec![0; bytes]));
        self.subscription.respond(&DeliverPush {
            partition,
            cookie,
            batches,
            ..Default::default()
        });
    }

    async fn read_all(&self) -> Vec<(u32, i64)> {
        let mut read = Vec::new();
        while let Ok(record) = timeout(SECOND, self.consumer.recv()).await {
            read.push(record.unwrap().map(|r| (r.partition, r.offset)).unwrap());
        }
        read
    }

    /// Returns the node, partition and offset of the next fetch.
    async fn fetch(&self) -> (u32, u32, i64) {
        let call = self.fake.next::<FetchRequest>().await;
        let request: FetchRequest = call.request();
        (call.node, request.partition, request.offset)
    }
}

fn small() -> ConsumerOptions {
    ConsumerOptions { fetch_bytes: 10_000, buffer_bytes: 40_000, ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn an_idle_consumer_waits_without_requests() {
    let test = Waiting::start(1000, Default::default()).await;
    sleep(10 * SECOND).await;
    test.push(999, 0, 100);
    assert_eq!(test.read_all().await, [(999, 0)]);
    assert_eq!(test.fake.0.lock().calls.len(), 0);
    test.consumer.close().await;
    assert!(test.change().await.close);
}

#[tokio::test(start_paused = true)]
async fn a_hot_partition_returns_to_fetching_and_starves_no_other() {
    let test = Waiting::start(2, small()).await;
    (0..4).for_each(|offset| test.push(0, offset, 6000));
    let SubscribeRequest { add, remove, .. } = test.change().await;
    assert_eq!((add.len(), remove.len(), remove[0].partition), (0, 1, 0));
    for _ in 0..4 {
        assert!(test.fake.next::<CreditRequest>().await.request::<CreditRequest>().bytes > 6000);
    }
    test.push(1, 0, 100);
    sleep(SECOND).await;
    assert_eq!(test.read_all().await, [(0, 0), (0, 1), (1, 0), (0, 2), (0, 3)]);
    assert_eq!(test.fetch().await, (1, 0, 4));
}

#[tokio::test(start_paused = true)]
async fn pushes_are_dropped_only_when_the_buffer_is_overdrawn_by_half() {
    let test = Waiting::start(1, small()).await;
    test.push(0, 0, 50_000);
    test.push(0, 1, 20_000);
    test.push(0, 2, 100);
    sleep(SECOND).await;
    let granted = test.fake.next::<CreditRequest>().await.request::<CreditRequest>().bytes;
    assert!(granted < 51_000);
    test.change().await;
    assert_eq!(test.fake.0.lock().calls.len(), 0, "the second push's credit must be withheld");
    assert_eq!(test.read_all().await, [(0, 0), (0, 1)]);
    assert_eq!(test.fetch().await, (1, 0, 2));
}

#[tokio::test(start_paused = true)]
async fn a_pause_keeps_messages_until_another_partition_needs_the_space() {
    let test = Waiting::start(2, small()).await;
    test.consumer.pause("t", 0).unwrap();
    (0..4).for_each(|offset| test.push(0, offset, 9000));
    test.change().await;
    test.consumer.seek("t", 1, 7).unwrap();
    assert_eq!(test.read_all().await, []);
    assert_eq!(test.fetch().await, (1, 1, 7));
    test.consumer.resume("t", 0).unwrap();
    assert_eq!(test.read_all().await, [(0, 0), (0, 1), (0, 2)]);
    assert_eq!(test.fetch().await, (1, 0, 3));
}

#[tokio::test(start_paused = true)]
async fn waiting_fetches_leave_room_for_pushes() {
    let test = Waiting::start(9, small()).await;
    (0..8).for_each(|partition| test.consumer.seek("t", partition, 0).unwrap());
    test.fetch().await;
    test.push(8, 0, 100);
    assert_eq!(test.read_all().await, [(8, 0)]);
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_leaves_its_subscription_fetches_again() {
    let test = Waiting::start(3, Default::default()).await;
    test.consumer.seek("t", 0, 7).unwrap();
    test.consumer.pause("t", 1).unwrap();
    test.push(0, 9, 100);
    test.push(1, 0, 100);
    assert_eq!(test.fetch().await, (1, 0, 7));
    assert_eq!(test.read_all().await, []);
    test.change().await;
    test.change().await;
    test.consumer.resume("t", 1).unwrap();
    assert_eq!(test.read_all().await, [(1, 0)]);
    assert_eq!(test.fetch().await, (1, 1, 1));
    let error = Some(Failure { code: Code::PARTITION_UNAVAILABLE, ..Default::default() });
    let cookie = test.added[2].cookie;
    test.subscription.respond(&DeliverPush { partition: 2, cookie, error, ..Default::default() });
    assert_eq!(test.fetch().await, (1, 2, 0));

    let test = Waiting::start(1, Default::default()).await;
    test.fake.disconnect(1);
    assert_eq!(test.fetch().await, (1, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn an_idle_consumer_finds_a_new_leader() {
    let test = Waiting::start(1, Default::default()).await;
    test.fake.0.lock().partitions[0] =
        MetadataPartition { leader: 2, leader_epoch: 2, ..Default::default() };
    sleep(60 * SECOND).await;
    assert_eq!(test.fetch().await, (2, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_rejected_subscription_is_retried_with_a_growing_backoff() {
    let ((fake, _consumer), began) = (open(1, Default::default()).await, Instant::now());
    for round in 0..9 {
        fake.next::<FetchRequest>().await.respond(&FetchResponse::default());
        // From the second round on, the consumer also closes the rejected subscription.
        for _ in 0..=round.min(1) {
            fake.next::<SubscribeRequest>().await.reject(Code::TOO_MANY_SUBSCRIPTIONS);
        }
    }
    assert!(began.elapsed() > SECOND);
}

/// Returns a group member that has fetched this many records from offset 0.
async fn member(records: i64, options: GroupOptions) -> (Fake, GroupConsumer) {
    let (fake, cluster) = Fake::start(1).await;
    let group = GroupConsumer::new(&cluster, "g", &["t"], options).unwrap();
    fake.assign_all().await;
    let items = vec![Default::default()];
    fake.next::<FetchOffsetsRequest>()
        .await
        .respond(&FetchOffsetsResponse { items, ..Default::default() });
    let batches = (0..records).flat_map(|offset| batch(offset, &Message::new("t", "v"))).collect();
    let response = FetchResponse { batches, high_watermark: records + 1, ..Default::default() };
    if records > 0 {
        fake.next::<FetchRequest>().await.respond(&response);
    }
    (fake, group)
}

pub async fn next(group: &mut GroupConsumer) -> GroupDelivery {
    poll_fn(|cx| Pin::new(&mut *group).poll_next(cx)).await.unwrap().unwrap()
}

async fn committed(fake: &Fake) -> i64 {
    let call = fake.next::<CommitOffsetRequest>().await;
    call.respond(&CommitOffsetResponse { items: vec![Default::default()], ..Default::default() });
    call.request::<CommitOffsetRequest>().items[0].offset
}

#[tokio::test(start_paused = true)]
async fn records_of_a_dropped_consumer_fail_and_then_end() {
    let (_fake, group) = member(1, Default::default()).await;
    let mut records = group.records();
    drop(group);
    sleep(SECOND).await;
    assert!(records.recv().await.unwrap().unwrap_err().to_string().contains("dropped"));
    assert!(records.recv().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_gap_is_committed_before_it_is_reported_unless_a_message_is_open() {
    for records in [0, 1] {
        let (fake, group) =
            member(records, GroupOptions { commit_interval: None, ..Default::default() }).await;
        let mut gap = Failure { code: Code::OFFSET_OUT_OF_RANGE, ..Default::default() };
        gap.offsets.get_or_insert_default().earliest = 5;
        fake.next::<FetchRequest>().await.fail(&gap);
        if records == 0 {
            assert!(timeout(SECOND, group.recv()).await.is_err());
            assert_eq!(committed(&fake).await, 5);
        } else {
            group.recv().await.unwrap().unwrap();
        }
        let reported = timeout(SECOND, group.recv()).await.unwrap().unwrap().unwrap_err();
        assert_eq!(reported.notice().unwrap().goes_on_at, Some(5));
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_returns_nothing_after_its_session_has_expired() {
    let (_fake, group) = member(2, Default::default()).await;
    group.ack(&group.recv().await.unwrap().unwrap());
    // One poll moves the clock without running any other task, as a suspension does.
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    _ = std::pin::pin!(tokio::time::advance(31 * SECOND)).poll(&mut cx);
    assert!(std::pin::pin!(group.recv()).poll(&mut cx).is_pending());
}

#[tokio::test(start_paused = true)]
async fn a_group_without_commit_start_stores_its_start_only_if_it_has_committed_before() {
    for other in [-1, 5] {
        let (fake, cluster) = Fake::start(2).await;
        let mut options = GroupOptions { commit_interval: None, ..Default::default() };
        options.consumer.start = crate::Start::Latest;
        let group = GroupConsumer::new(&cluster, "g", &["t"], options).unwrap();
        let _group = group.with_commit_start(false);
        fake.next::<DescribeTopicRequest>().await.reject(Code::INTERNAL);
        fake.assign_all().await;
        for offset in [-1, other] {
            let mut response =
                FetchOffsetsResponse { items: vec![Default::default()], ..Default::default() };
            response.items[0].committed = offset;
            fake.next::<FetchOffsetsRequest>().await.respond(&response);
            let stored = timeout(2 * SECOND, committed(&fake)).await.ok();
            assert_eq!(stored, (offset >= 0).then_some(0));
        }
    }
}
