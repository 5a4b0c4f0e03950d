//! A handler call includes its sends.

use std::sync::Arc;

use tokio::time::sleep;

use super::Producer;
use crate::consume::fake_group::{FakeGroup, SECOND};
use crate::net::fake::Fake;
use crate::protocol::*;
use crate::resume_tests::worker_with_a_job;
use crate::{Client, ErrorKind, GroupOptions, Message, ProducerOptions, Record, Result};

/// Returns a producer with a broker of its own, which gets one request per message.
async fn producer() -> (Fake, Producer) {
    let (fake, cluster) = Fake::start(1).await;
    let options = ProducerOptions { batch_records: 1, ..Default::default() };
    (fake, Producer::new(&cluster, options).unwrap())
}

async fn submit(producer: Producer) -> Result<()> {
    producer.submit(Message::new("t", "v")).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_failed_send_ends_the_loop_after_the_earlier_calls_have_finished() {
    for concurrency in [1, 2] {
        let (broker, group) = FakeGroup::start(1, 3, Default::default()).await;
        let (group, (output, producer)) = (group.with_concurrency(concurrency), producer().await);
        let respond = async {
            let first = output.next::<ProduceRequest>().await;
            let (second, third) =
                (output.next::<ProduceRequest>().await, output.next::<ProduceRequest>().await);
            sleep(2 * SECOND).await;
            assert_eq!(broker.committed(0), 0, "all handlers have run, but none is finished");
            first.respond(&ProduceResponse::default());
            second.reject(Code::NOT_ALLOWED);
            third.reject(Code::NOT_ALLOWED);
            sleep(2 * SECOND).await;
            for retry in output.0.lock().calls.drain(..) {
                retry.respond(&ProduceResponse::default());
            }
        };
        let e = tokio::join!(group.handle(|_| submit(producer.clone())), respond).0.unwrap_err();
        assert_eq!(e.kind(), ErrorKind::Handler);
        assert!(e.to_string().contains("offset 1") && e.to_string().contains("NOT_ALLOWED"), "{e}");
        producer.flush().await.unwrap();
        group.commit().await.unwrap();
        assert_eq!((broker.committed(0), group.recv().await.unwrap().unwrap().offset), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn the_failed_send_of_a_failed_handler_stays_with_the_flush() {
    let (_broker, group) = FakeGroup::start(1, 1, Default::default()).await;
    let (output, producer) = producer().await;
    let handler = |_: Record| {
        let submitted = submit(producer.clone());
        async { submitted.await.and(Err::<(), _>(ErrorKind::Invalid.because("down"))) }
    };
    group.handle(handler).await.unwrap_err();
    output.next::<ProduceRequest>().await.reject(Code::NOT_ALLOWED);
    assert_eq!(producer.flush().await.unwrap_err().kind(), ErrorKind::SendsFailed { count: 1 });
}

#[tokio::test(start_paused = true)]
async fn a_seek_does_not_skip_a_call_that_waits_for_its_send() {
    for stored in [true, false] {
        let (broker, group) = FakeGroup::start(1, 3, Default::default()).await;
        let (output, producer) = producer().await;
        let handler = |record: Record| {
            if record.offset == 1 {
                group.seek("t", 0, 2).unwrap();
            }
            let producer = producer.clone();
            async move { if record.offset == 0 { submit(producer).await } else { Ok(()) } }
        };
        let respond = async {
            let send = output.next::<ProduceRequest>().await;
            sleep(2 * SECOND).await;
            assert_eq!(broker.committed(0), 0);
            match stored {
                true => send.respond(&ProduceResponse::default()),
                false => send.reject(Code::NOT_ALLOWED),
            }
            sleep(2 * SECOND).await;
            if !stored {
                assert_eq!(group.recv().await.unwrap().unwrap().offset, 0);
            }
            group.close().await;
        };
        assert_eq!(tokio::join!(group.handle(handler), respond).0.is_ok(), stored);
        assert_eq!(broker.committed(0), if stored { 3 } else { 0 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_seek_backward_and_then_forward_does_not_release_a_call_that_waits_for_its_send() {
    for stored in [true, false] {
        let (broker, group) = FakeGroup::start(1, 5, Default::default()).await;
        let ((output, producer), mut calls) = (producer().await, 0);
        // The calls get the offsets 0, 1, 2, 0, 1, 2 and 4. Only the first call for 1 sends.
        let handler = |_: Record| {
            calls += 1;
            match calls {
                3 => group.seek("t", 0, 0).unwrap(),
                6 => group.seek("t", 0, 4).unwrap(),
                _ => {}
            }
            let sender = (calls == 2).then(|| producer.clone());
            async move { if let Some(producer) = sender { submit(producer).await } else { Ok(()) } }
        };
        let respond = async {
            let send = output.next::<ProduceRequest>().await;
            sleep(2 * SECOND).await;
            assert_eq!(group.positions().into_values().next(), Some(5));
            assert_eq!(broker.committed(0), 1);
            match stored {
                true => send.respond(&ProduceResponse::default()),
                false => send.reject(Code::NOT_ALLOWED),
            }
            sleep(2 * SECOND).await;
            if !stored {
                assert_eq!(group.recv().await.unwrap().unwrap().offset, 1);
            }
            group.close().await;
        };
        assert_eq!(tokio::join!(group.handle(handler), respond).0.is_ok(), stored);
        assert_eq!(broker.committed(0), if stored { 5 } else { 1 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_does_not_wait_before_it_has_filled_the_producers_pipeline() {
    let options = ProducerOptions::default();
    let in_flight_max = 5 * options.batch_records;
    let (_broker, group) = FakeGroup::start(1, in_flight_max as i64, Default::default()).await;
    let (_output, cluster) = Fake::start(1).await;
    let (producer, mut calls) = (Producer::new(&cluster, options).unwrap(), 0);
    let handling = group.handle(|_| {
        calls += 1;
        submit(producer.clone())
    });
    assert!(tokio::time::timeout(5 * SECOND, handling).await.is_err());
    assert_eq!(calls, in_flight_max);
}

#[tokio::test(start_paused = true)]
async fn a_commit_waits_for_the_sends_of_a_call_that_has_returned() {
    let options = GroupOptions { commit_interval: None, ..Default::default() };
    let (broker, group) = FakeGroup::start(1, 1, options).await;
    let (output, producer) = producer().await;
    let commit = async {
        let send = output.next::<ProduceRequest>().await;
        let respond = async {
            sleep(2 * SECOND).await;
            send.respond(&ProduceResponse::default());
        };
        tokio::join!(group.commit(), respond).0.unwrap();
        assert_eq!(broker.committed(0), 1);
        group.close().await;
    };
    tokio::join!(group.handle(|_| submit(producer.clone())), commit).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_the_handlers_own_flush_receives_the_error_of_its_send() {
    for own in [true, false] {
        let (broker, group) = FakeGroup::start(1, 1, Default::default()).await;
        let (output, producer) = producer().await;
        let handler = |_: Record| {
            let producer = producer.clone();
            async move {
                submit(producer.clone()).await?;
                let flush = async move { producer.flush().await };
                let flushed = if own { flush.await } else { tokio::spawn(flush).await.unwrap() };
                assert_eq!(flushed.unwrap_err().kind(), ErrorKind::SendsFailed { count: 1 });
                Result::<()>::Ok(())
            }
        };
        let respond = async {
            output.next::<ProduceRequest>().await.reject(Code::NOT_ALLOWED);
            sleep(2 * SECOND).await;
            group.close().await;
        };
        assert_eq!(tokio::join!(group.handle(handler), respond).0.is_ok(), own);
        assert_eq!(broker.committed(0), i64::from(own));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_send_is_handled_only_if_the_handler_receives_its_error() {
    for case in ["awaited", "timed out", "spawned", "spawned early"] {
        let (broker, group) = FakeGroup::start(1, 1, Default::default()).await;
        let (output, producer) = producer().await;
        let handler = |_: Record| {
            let producer = producer.clone();
            async move {
                let delivery = producer.submit(Message::new("t", "v")).await?;
                match case {
                    "awaited" => _ = delivery.await,
                    "timed out" => _ = tokio::time::timeout(SECOND, delivery).await,
                    _ => _ = tokio::spawn(delivery),
                }
                if case == "spawned early" {
                    sleep(3 * SECOND).await;
                }
                Result::<()>::Ok(())
            }
        };
        let respond = async {
            let send = output.next::<ProduceRequest>().await;
            sleep(2 * SECOND).await;
            send.reject(Code::NOT_ALLOWED);
            sleep(2 * SECOND).await;
            group.close().await;
        };
        let handled = case == "awaited";
        assert_eq!(tokio::join!(group.handle(handler), respond).0.is_ok(), handled, "{case}");
        assert_eq!(broker.committed(0), i64::from(handled), "{case}");
        producer.flush().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_close_waits_for_the_sends_of_a_group_handler() {
    for stored in [true, false] {
        let (broker, group) = FakeGroup::start(1, 1, Default::default()).await;
        let ((output, producer), client) = (producer().await, Client(group.cluster().clone()));
        tokio::spawn(async move { group.handle(|_| submit(producer.clone())).await });
        let send = output.next::<ProduceRequest>().await;
        let respond = async {
            sleep(2 * SECOND).await;
            if stored {
                send.respond(&ProduceResponse::default());
            }
        };
        tokio::join!(client.close_within(5 * SECOND), respond).0.unwrap();
        assert_eq!(broker.committed(0), i64::from(stored));
        assert_eq!(
            crate::test_log::count("stopped waiting for a handler's sends"),
            usize::from(!stored)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_gets_the_outcome_of_its_send_even_while_the_client_closes() {
    for stored in [true, false] {
        let (fake, worker) = worker_with_a_job(Default::default()).await;
        let client = Arc::new(std::sync::OnceLock::new());
        let own = client.clone();
        let handler = move |job: Arc<crate::QueueMessage>| {
            let client = own.get_or_init(|| Client(job.cluster().clone()));
            submit(client.producer(Default::default()).unwrap())
        };
        tokio::spawn(async move { worker.handle_jobs(handler).await });
        let send = fake.next::<ProduceRequest>().await;
        let respond = async {
            sleep(2 * SECOND).await;
            match stored {
                true => send.respond(&ProduceResponse::default()),
                false => send.reject(Code::NOT_ALLOWED),
            }
            for call in std::mem::take(&mut fake.0.lock().calls) {
                assert!(!call.is::<SettleRequest>(), "the job must wait for its send");
                if call.is::<LeaseRequest>() {
                    call.respond(&LeaseResponse::default());
                }
            }
            loop {
                let settle = fake.next::<SettleRequest>().await;
                settle.respond(&SettleResponse {
                    ranges: vec![Default::default()],
                    ..Default::default()
                });
                match settle.request::<SettleRequest>().ranges[0].outcome {
                    Settlement::EXTEND => {}
                    outcome => return outcome,
                }
            }
        };
        let (closed, outcome) = tokio::join!(client.get().unwrap().close(), respond);
        closed.unwrap();
        assert_eq!(outcome, if stored { Settlement::ACK } else { Settlement::NACK });
    }
}
