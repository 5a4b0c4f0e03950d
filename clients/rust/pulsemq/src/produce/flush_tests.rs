//! A flush or close reports each failed send that nobody has awaited, once.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::net::fake::Fake;
use crate::protocol::ProduceRequest;
use crate::*;

async fn start(options: ConnectOptions) -> (Fake, Client, Producer) {
    let (fake, cluster) = Fake::start_with(1, options).await;
    let (client, delivery_timeout) = (Client(cluster), Duration::from_secs(600));
    let producer = client.producer(ProducerOptions { delivery_timeout, ..Default::default() });
    (fake, client, producer.unwrap())
}

/// Submits one batch, which the broker rejects.
async fn fail(fake: &Fake, producer: &Producer, count: usize, code: Code) -> Vec<Delivery> {
    let mut deliveries = Vec::new();
    for _ in 0..count {
        deliveries.push(producer.submit(Message::new("t", "")).await.unwrap());
    }
    fake.next::<ProduceRequest>().await.reject(code);
    sleep(Duration::from_millis(1)).await;
    deliveries
}

#[track_caller]
fn assert_reports(result: Result<()>, count: usize, cause: Code) {
    let e = result.unwrap_err();
    assert_eq!((e.kind(), e.reason().unwrap().code()), (ErrorKind::SendsFailed { count }, cause));
    assert!(!e.retriable(), "a repeated call would succeed, although the messages are lost");
}

#[tokio::test(start_paused = true)]
async fn a_flush_reports_only_the_errors_that_nobody_has_received() {
    let (fake, client, producer) = start(Default::default()).await;
    fail(&fake, &producer, 1, Code::INVALID_REQUEST).await.remove(0).await.unwrap_err();
    let mut kept = fail(&fake, &producer, 3, Code::NOT_ALLOWED).await;
    kept[0].clone().await.unwrap_err();
    kept.remove(0).await.unwrap_err();
    drop(fail(&fake, &producer, 2, Code::INTERNAL).await);
    client.producer(Default::default()).unwrap().flush().await.unwrap();
    assert_reports(producer.flush().await, 4, Code::NOT_ALLOWED);
    kept.remove(0).await.unwrap_err();
    drop(kept);
    producer.close().await.unwrap();
    client.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_flush_does_not_report_a_send_that_is_being_awaited() {
    let (fake, _client, producer) = start(Default::default()).await;
    let delivery = producer.submit(Message::new("t", "")).await.unwrap();
    let reject = async { fake.next::<ProduceRequest>().await.reject(Code::INTERNAL) };
    let (flushed, sent, ()) = tokio::join!(biased; producer.flush(), delivery, reject);
    assert!(flushed.is_ok() && sent.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_client_reports_dropped_producers_and_the_sends_that_miss_its_deadline() {
    let (fake, client, producer) = start(Default::default()).await;
    drop(fail(&fake, &client.producer(Default::default()).unwrap(), 2, Code::INTERNAL).await);
    drop(producer.submit(Message::new("t", "")).await.unwrap());
    let began = Instant::now();
    assert_reports(client.close().await, 3, Code::INTERNAL);
    assert_eq!(began.elapsed().as_secs(), 30);
    client.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_interceptor_does_not_receive_an_error_for_the_application() {
    struct Tracing;
    impl Interceptor for Tracing {
        fn on_send(&self, _: &str, _: &mut Vec<Header>) -> Option<OnResult> {
            Some(Box::new(drop))
        }
    }
    let options = ConnectOptions { interceptors: vec![Arc::new(Tracing)], ..Default::default() };
    let (fake, _client, producer) = start(options).await;
    drop(fail(&fake, &producer, 1, Code::INTERNAL).await);
    assert_reports(producer.close().await, 1, Code::INTERNAL);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_has_timed_out_does_not_fail_the_close() {
    let (_fake, client, _) = start(Default::default()).await;
    let requester = client.requester("replies").await.unwrap();
    requester.request(Message::new("t", ""), Duration::from_secs(1)).await.unwrap_err();
    client.close().await.unwrap();
}
