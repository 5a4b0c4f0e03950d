//! The linger, on a paused clock.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::net::fake::{Call, Fake};
use crate::protocol::{ProduceRequest, ProduceResponse};
use crate::{Code, Message, Producer, ProducerOptions};

const MS: Duration = Duration::from_millis(1);

fn options() -> ProducerOptions {
    ProducerOptions { linger: 10 * MS, ..Default::default() }
}

struct Test {
    fake: Fake,
    producer: Producer,
}

impl Test {
    /// Partitions 0 to 3 take all slots. The returned request is that of partition 3.
    async fn busy(options: ProducerOptions) -> (Self, Call) {
        let (fake, cluster) = Fake::start(16).await;
        fake.0.lock().partitions[15].leader = 0;
        fake.0.lock().partitions[15].leader_epoch += 1;
        let test = Self { fake, producer: Producer::new(&cluster, options).unwrap() };
        for partition in 0..3 {
            test.send(&[partition]).await;
            test.expect(partition, 0).await;
        }
        test.send(&[3]).await;
        let last = test.expect(3, 0).await;
        (test, last)
    }

    async fn send(&self, partitions: &[u32]) {
        for partition in partitions {
            let message = Message { partition: Some(*partition), ..Message::new("t", "") };
            drop(self.producer.submit(message).await.unwrap());
            tokio::task::yield_now().await;
        }
    }

    async fn expect(&self, partition: u32, after_ms: u32) -> Call {
        let (start, call) = (Instant::now(), self.fake.next::<ProduceRequest>().await);
        let got = (call.request::<ProduceRequest>().partition, start.elapsed());
        assert_eq!(got, (partition, after_ms * MS));
        call
    }
}

async fn ack(call: Call) {
    sleep(MS).await;
    call.respond(&ProduceResponse::default());
}

#[tokio::test(start_paused = true)]
async fn keyed_messages_are_batched_and_a_lone_message_does_not_wait() {
    const MESSAGES: u32 = 20_000;
    let (fake, cluster) = Fake::start(128).await;
    let test = Test { fake, producer: Producer::new(&cluster, options()).unwrap() };
    let mut requests = 0;
    let serve = async {
        loop {
            tokio::spawn(ack(test.fake.next::<ProduceRequest>().await));
            requests += 1;
        }
    };
    let send = async {
        for n in 1..=MESSAGES {
            drop(test.producer.submit(Message::new("t", "").key(&n.to_string())).await.unwrap());
            if n % 100 == 0 {
                sleep(MS).await;
            }
        }
        test.producer.flush().await.unwrap();
    };
    tokio::select! { () = serve => {}, () = send => {} }
    println!("{requests} requests for {MESSAGES} messages");
    assert!(MESSAGES >= 7 * requests, "expected at least 7 messages per request");
    test.send(&[5]).await;
    test.expect(5, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_free_slot_goes_to_the_oldest_batch_that_has_a_leader() {
    let (test, mut call) = Test::busy(options()).await;
    test.send(&[15, 9, 3, 7]).await;
    for partition in [9, 3, 7] {
        tokio::spawn(ack(call));
        call = test.expect(partition, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_due_batch_needs_no_slot() {
    let (test, _) = Test::busy(ProducerOptions { batch_records: 2, ..options() }).await;
    test.send(&[4]).await;
    test.expect(4, 10).await;
    test.send(&[5, 5]).await;
    test.expect(5, 0).await;
    for partition in [6, 0] {
        test.send(&[partition]).await;
        tokio::select! { _ = test.producer.flush() => panic!(), _ = test.expect(partition, 0) => {} }
    }
    test.send(&[7]).await;
    tokio::select! { _ = test.producer.close() => panic!(), _ = test.expect(7, 0) => {} }

    let (test, _) = Test::busy(ProducerOptions { linger: Duration::ZERO, ..options() }).await;
    test.send(&[4]).await;
    test.expect(4, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_failure_frees_a_slot() {
    for code in [Some(Code::OVERLOADED), Some(Code::NOT_ALLOWED), Some(Code::UNKNOWN_TOPIC), None] {
        let (test, call) = Test::busy(options()).await;
        test.send(&[4]).await;
        match code {
            Some(code) => call.reject(code),
            None => test.fake.disconnect(1),
        }
        test.expect(4, 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_frees_a_slot() {
    let (test, _) = Test::busy(ProducerOptions { delivery_timeout: 50 * MS, ..options() }).await;
    sleep(48 * MS).await;
    test.send(&[4]).await;
    test.expect(4, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_is_connecting_takes_no_slot() {
    let (fake, cluster) = Fake::start(5).await;
    fake.0.lock().partitions[..4].iter_mut().for_each(|p| p.leader = 2);
    fake.0.lock().silent.push(2);
    let test = Test { fake, producer: Producer::new(&cluster, options()).unwrap() };
    test.send(&[0, 1, 2, 3, 4]).await;
    test.expect(4, 0).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_default_linger_grows_with_the_busy_partitions() {
    let default = ProducerOptions::default().linger;
    for (linger, busy, each, ms) in [
        (default, 4, 1000, 1),
        (default, 80, 1, 1),
        (default, 80, 40, 10),
        (default, 300, 30, 25),
        (MS, 80, 40, 1),
    ] {
        let (fake, cluster) = Fake::start(busy as usize + 1).await;
        let producer = Producer::new(&cluster, ProducerOptions { linger, ..options() }).unwrap();
        let test = Test { fake, producer };
        for partition in 0..busy {
            for _ in 0..each {
                let message = Message { partition: Some(partition), ..Message::new("t", "") };
                drop(test.producer.submit(message).await.unwrap());
            }
            test.fake.next::<ProduceRequest>().await;
        }
        test.send(&[busy]).await;
        test.expect(busy, ms).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_split_keeps_its_ids() {
    let (fake, cluster) = Fake::start(1).await;
    let producer = Producer::new(&cluster, options()).unwrap();
    for id in ["a", "b"] {
        drop(producer.submit(Message::new("t", "").id(id)).await.unwrap());
    }
    fake.next::<ProduceRequest>().await.reject(Code::BATCH_TOO_LARGE);
    let half = fake.next::<ProduceRequest>().await.request::<ProduceRequest>().batch;
    let name = cluster.topic("t").await.unwrap().place(0).name;
    let records = crate::records::Batch::split(half).unwrap()[0].records(&name).unwrap();
    assert_eq!((records.len(), records[0].header("mq-id")), (1, Some(&b"a"[..])));
}
