//! Work resumes after a temporary fault, and no wait is silent.

use std::cell::RefCell;
use std::time::Duration;

use tokio::time::sleep;

use crate::net::fake::{Fake, batch};
use crate::protocol::*;
use crate::{Consumer, Message, QueueConsumer, Requester};

thread_local!(static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) });

/// Collects each test's warnings. A test runs all of its tasks on one thread.
struct Log;

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        LINES.with_borrow_mut(|lines| lines.push(record.args().to_string()));
    }

    fn flush(&self) {}
}

#[tokio::test(start_paused = true)]
async fn a_lasting_fault_and_its_end_are_logged_once() {
    log::set_logger(&Log).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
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
        let [cause, end] = LINES.take().try_into().expect("two warnings");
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
