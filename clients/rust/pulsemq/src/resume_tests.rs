//! Work resumes after a temporary fault, and no wait is silent.

use std::time::Duration;

use tokio::time::sleep;

use crate::net::fake::{Fake, batch};
use crate::protocol::*;
use crate::{Consumer, Message, QueueConsumer, QueueOptions, Requester, test_log};

#[tokio::test(start_paused = true)]
async fn a_lasting_fault_and_its_end_are_logged_once() {
    test_log::start();
    for (code, name) in [(Code::NOT_ALLOWED, "NOT_ALLOWED"), (Code::OVERLOADED, "OVERLOADED")] {
        let (fake, cluster) = Fake::start(1).await;
        let consumer = Consumer::open(&cluster, &["t"], Default::default(), false).await.unwrap();
        for _ in 0..10 {
            fake.next::<FetchRequest>().await.reject(code);
            sleep(Duration::from_secs(10)).await;
        }
        let batches = batch(0, &Message::new("t", "v"));
        fake.next::<FetchRequest>().await.respond(&FetchResponse { batches, ..Default::default() });
        if code == Code::NOT_ALLOWED {
            let e = consumer.recv().await.unwrap().unwrap_err();
            assert!(e.temporary() && e.notice().unwrap().goes_on_at.is_none());
        }
        assert_eq!(consumer.recv().await.unwrap().unwrap().offset, 0);
        let [cause, end] = test_log::take().try_into().expect("two warnings");
        assert!(cause.starts_with(name), "{cause}");
        assert_eq!(end, r#"resumed reading topic "t" partition 0"#);
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_replaces_a_subscription_that_the_broker_has_forgotten() {
    let (fake, cluster) = Fake::start(1).await;
    let _worker = QueueConsumer::new(&cluster, "q", &["t"], Default::default()).unwrap();
    fake.assign_all().await;
    for _open_and_add in 0..2 {
        fake.next::<LeaseRequest>().await.respond(&LeaseResponse::default());
    }
    for code in [Code::NOT_ALLOWED, Code::UNKNOWN_SUBSCRIPTION] {
        let grant = fake.next::<LeaseRequest>().await;
        assert_eq!(grant.request::<LeaseRequest>().credit_records, 1);
        grant.reject(code);
    }
    assert!(fake.next::<LeaseRequest>().await.request::<LeaseRequest>().close);
    assert_eq!(fake.next::<LeaseRequest>().await.request::<LeaseRequest>().subscription, 0);
}

#[tokio::test(start_paused = true)]
async fn a_requester_works_again_after_its_reader_has_stopped() {
    let (fake, cluster) = Fake::start(1).await;
    let requester = Requester::open(&cluster, "replies").await.unwrap();
    let request = || requester.request(Message::new("t", "v"), Duration::from_secs(9));
    let deny = async {
        fake.next::<ProduceRequest>().await.respond(&ProduceResponse::default());
        fake.next::<FetchRequest>().await.reject(Code::NOT_ALLOWED);
    };
    assert_eq!(tokio::join!(request(), deny).0.unwrap_err().code(), Code::NOT_ALLOWED);

    let echo = async {
        let produce = fake.next::<ProduceRequest>().await;
        produce.respond(&ProduceResponse::default());
        let batches = produce.request::<ProduceRequest>().batch;
        fake.next::<FetchRequest>().await.respond(&FetchResponse { batches, ..Default::default() });
    };
    assert_eq!(tokio::join!(request(), echo).0.unwrap().value.unwrap(), "v");
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_the_user_may_no_longer_see_does_not_count_as_deleted() {
    let (fake, cluster) = Fake::start(1).await;
    let consumer = Consumer::open(&cluster, &["t"], Default::default(), false).await.unwrap();
    let fetch = fake.next::<FetchRequest>().await;
    fake.0.lock().topic_error.code = Code::NOT_ALLOWED;
    fetch.reject(Code::UNKNOWN_TOPIC);
    assert_eq!(consumer.recv().await.unwrap().unwrap_err().code(), Code::NOT_ALLOWED);
    sleep(Duration::from_secs(60)).await;
    fake.0.lock().topic_error.code = Code::NONE;
    sleep(Duration::from_secs(10)).await;
    let batches = batch(0, &Message::new("t", "v"));
    fake.next::<FetchRequest>().await.respond(&FetchResponse { batches, ..Default::default() });
    assert_eq!(consumer.recv().await.unwrap().unwrap().offset, 0);
}

/// Returns a worker whose broker has leased it one job for a minute.
pub async fn worker_with_a_job(options: QueueOptions) -> (Fake, QueueConsumer) {
    test_log::start();
    let (fake, cluster) = Fake::start(1).await;
    let worker = QueueConsumer::new(&cluster, "q", &["t"], options).unwrap();
    fake.assign_all().await;
    let subscription = fake.next::<LeaseRequest>().await;
    subscription.respond(&LeaseResponse::default());
    for _add_and_grant in 0..2 {
        fake.next::<LeaseRequest>().await.respond(&LeaseResponse::default());
    }
    let mut push =
        LeasedPush { leases: vec![Default::default()], timeout_ms: 60_000, ..Default::default() };
    (push.leases[0].next_offset, push.batches) = (1, batch(0, &Message::new("t", "v")));
    subscription.respond(&push);
    (fake, worker)
}

#[tokio::test(start_paused = true)]
async fn the_handle_timeout_is_logged() {
    let handle_timeout = Duration::from_secs(1);
    let (_fake, worker) =
        worker_with_a_job(QueueOptions { handle_timeout, ..Default::default() }).await;
    worker.recv().await.unwrap().unwrap().lost().await;
    assert_eq!(test_log::count("has lost its lease"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_close_cancels_the_handlers_whose_jobs_it_releases() {
    let (_fake, worker) = worker_with_a_job(Default::default()).await;
    let handling = worker.handle(|_| std::future::pending::<crate::Result<()>>());
    let closing = async {
        sleep(Duration::from_secs(1)).await;
        worker.close_within(Duration::from_secs(1)).await;
    };
    let both = async { tokio::join!(handling, closing).0 };
    tokio::time::timeout(Duration::from_secs(10), both).await.unwrap().unwrap();
    assert_eq!(test_log::count("has lost its lease"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_close_warns_of_unconfirmed_acks() {
    let (_fake, worker) = worker_with_a_job(Default::default()).await;
    let handling = worker.handle(|_| async { Ok::<_, crate::Error>(()) });
    let closing = async {
        sleep(Duration::from_secs(1)).await;
        worker.close_within(Duration::from_secs(1)).await;
    };
    tokio::join!(handling, closing).0.unwrap();
    assert_eq!(test_log::count("before the broker confirmed"), 1);
}
