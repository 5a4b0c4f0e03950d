//! A hung handler doesn't stop its worker.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::protocol::{LeaseRequest, LeaseResponse, SettleRequest, SettleResponse, Settlement};
use crate::resume_tests::worker_with_a_job;
use crate::{Code, MemberOptions, QueueMessage, QueueOptions, Result, test_log};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(60); // of worker_with_a_job

fn timing_out_after(handle_timeout: Duration) -> QueueOptions {
    // No heartbeat gets a response, so the session must outlast the lease.
    let member = MemberOptions { session_timeout: 10 * LEASE, ..Default::default() };
    QueueOptions { handle_timeout, member, ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn the_handle_timeout_cancels_a_handler_when_its_lease_ends() {
    let (fake, worker) = worker_with_a_job(timing_out_after(SECOND)).await;
    let resource = Arc::new(());
    let mut for_handler = Some(resource.clone());
    let handling = worker.handle(|_| {
        let resource = for_handler.take();
        async move {
            let _resource = resource;
            pending::<Result<()>>().await
        }
    });
    let settled = async {
        sleep(LEASE - SECOND).await;
        assert_eq!(Arc::strong_count(&resource), 2, "the handler must run while it has its lease");
        fake.next::<SettleRequest>().await
    };
    timeout(LEASE + SECOND, async {
        tokio::select! {
            _ = handling => panic!("the worker must continue"),
            settle = settled => {
                let range = settle.request::<SettleRequest>().ranges.remove(0);
                assert_eq!(range.outcome, Settlement::NACK);
                assert!(range.reason.contains("handle_timeout"));
                assert_eq!(Arc::strong_count(&resource), 1, "the handler must be dropped");
            }
        }
    })
    .await
    .expect("expected a nack");
    assert_eq!(test_log::count("the handler was canceled"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_handler_may_use_a_lease_that_was_renewed_before_the_handle_timeout() {
    let (fake, worker) = worker_with_a_job(timing_out_after(5 * SECOND)).await;
    let handler = |job: Arc<QueueMessage>| async move {
        _ = job.extend(8 * SECOND).await;
        pending::<Result<()>>().await
    };
    tokio::spawn(async move { worker.handle_jobs(handler).await });
    for _extension_and_renewal in 0..2 {
        let renewed = SettleResponse { ranges: vec![Default::default()], ..Default::default() };
        fake.next::<SettleRequest>().await.respond(&renewed);
    }
    sleep(7 * SECOND).await;
    assert_eq!(test_log::count("the handler was canceled"), 0);
    sleep(2 * SECOND).await;
    assert_eq!(test_log::count("the handler was canceled"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_reconnect_reclaims_the_rest_of_an_overdue_jobs_last_lease() {
    let (fake, worker) = worker_with_a_job(timing_out_after(SECOND)).await;
    let (job, began) = (worker.recv().await.unwrap().unwrap(), Instant::now());
    for _ in 0..2 {
        sleep(20 * SECOND).await;
        fake.disconnect(1);
        for _open_and_add in 0..2 {
            fake.next::<LeaseRequest>().await.respond(&LeaseResponse::default());
        }
        let settle = fake.next::<SettleRequest>().await;
        let range = settle.request::<SettleRequest>().ranges.remove(0);
        let end = began.elapsed() + Duration::from_millis(range.delay_ms.into());
        assert_eq!((range.outcome, end), (Settlement::EXTEND, LEASE));
        settle.respond(&SettleResponse { ranges: vec![Default::default()], ..Default::default() });
    }
    job.lost().await;
    assert_eq!(began.elapsed().as_secs(), LEASE.as_secs());
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_cancels_no_handler_before_the_handle_timeout() {
    let (fake, worker) = worker_with_a_job(timing_out_after(5 * SECOND)).await;
    let handler = |job: Arc<QueueMessage>| async move {
        _ = job.extend(SECOND).await;
        pending::<Result<()>>().await
    };
    tokio::spawn(async move { worker.handle_jobs(handler).await });
    for _extension_and_renewal in 0..2 {
        fake.next::<SettleRequest>().await.reject(Code::LEASE_LOST);
    }
    sleep(SECOND).await;
    assert_eq!((test_log::count("has lost its lease"), test_log::count("was canceled")), (1, 0));
    sleep(4 * SECOND).await;
    assert_eq!(test_log::count("the handler was canceled"), 1);
}

#[tokio::test(start_paused = true)]
async fn an_explicit_extension_delays_the_cancellation() {
    let (_fake, worker) = worker_with_a_job(timing_out_after(SECOND)).await;
    let handler = |job: Arc<QueueMessage>| async move {
        drop(job.extend(5 * SECOND));
        pending::<Result<()>>().await
    };
    tokio::spawn(async move { worker.handle_jobs(handler).await });
    sleep(4 * SECOND).await;
    assert_eq!(test_log::count("the handler was canceled"), 0);
    sleep(2 * SECOND).await;
    assert_eq!(test_log::count("the handler was canceled"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_blocks_its_thread_keeps_its_slot() {
    let (fake, worker) = worker_with_a_job(timing_out_after(SECOND)).await;
    let job = worker.recv().await.unwrap().unwrap();
    job.queue.leases.lock().lease(job.id).unwrap().in_handler = true;
    job.lost().await;
    let credit = timeout(SECOND, fake.next::<LeaseRequest>()).await;
    assert!(credit.is_err(), "the worker has asked for a job that it can't start");
    drop(job);
    assert_eq!(fake.next::<LeaseRequest>().await.request::<LeaseRequest>().credit_records, 1);
}

#[tokio::test(start_paused = true)]
async fn a_close_that_releases_a_job_reports_no_failed_outcome() {
    let (fake, worker) = worker_with_a_job(Default::default()).await;
    let closing = async {
        sleep(SECOND).await;
        worker.close_within(SECOND).await;
    };
    let broker = async {
        loop {
            tokio::select! {
                call = fake.next::<LeaseRequest>() => call.respond(&LeaseResponse::default()),
                call = fake.next::<SettleRequest>() => {
                    if call.request::<SettleRequest>().ranges[0].outcome == Settlement::RELEASE {
                        return call.reject(Code::LEASE_LOST); // the close has released the job
                    }
                    let ranges = vec![Default::default()];
                    call.respond(&SettleResponse { ranges, ..Default::default() });
                }
            }
        }
    };
    tokio::join!(worker.handle(|_| pending::<Result<()>>()), closing, broker).0.unwrap();
    sleep(SECOND).await;
    assert_eq!(test_log::count("cannot confirm"), 0);
}
