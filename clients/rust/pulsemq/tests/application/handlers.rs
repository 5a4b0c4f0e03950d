//! Rejecting and snoozing from a handler, and lost leases.

use std::time::Duration;

use pulsemq::{JobError, Message, QueueOptions};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::{Outcome, PATIENCE, start};

#[tokio::test]
async fn a_handler_snoozes_and_rejects() -> Outcome {
    let (broker, client) = start(1).await?;
    client.producer(Default::default())?.send(Message::new("t", "v")).await?;
    let worker = client.queue_consumer("t", &["t"], Default::default())?;
    let mut outcomes =
        vec![JobError::Reject("no address".into()), JobError::Snooze(Duration::from_secs(3600))];
    tokio::spawn(async move {
        worker.handle(|_| std::future::ready(Err(outcomes.pop().unwrap()))).await
    });
    broker.wait_until_idle_within("t", PATIENCE).await?;
    assert_eq!(broker.retry_now("t").await?, 1);
    broker.wait_until_idle_within("t", PATIENCE).await?;
    let dead = &broker.messages("t.dead").await?[0];
    assert_eq!(dead.header("mq-attempts"), Some(&b"1"[..]));
    assert!(dead.header("mq-reason").unwrap().ends_with(b"no address"));
    Ok(())
}

#[tokio::test]
async fn a_handler_learns_that_its_lease_has_expired_during_an_outage() -> Outcome {
    let (mut broker, client) = start(1).await?;
    client.producer(Default::default())?.send(Message::new("t", "v")).await?;
    let worker = client.queue_consumer("t", &["t"], QueueOptions::default())?;
    let (started, mut jobs) = mpsc::unbounded_channel();
    let handler = move |job| {
        _ = started.send(job);
        std::future::pending::<Result<(), JobError>>()
    };
    tokio::spawn(async move { worker.handle_jobs(handler).await });
    let job = jobs.recv().await.unwrap();
    assert!(timeout(Duration::ZERO, job.lost()).await.is_err());
    broker.kill();
    tokio::time::pause(); // skips the rest of the lease
    timeout(PATIENCE, job.lost()).await?;
    assert!(job.is_lost());
    Ok(())
}

#[tokio::test]
async fn an_ack_after_close_succeeds_only_if_it_takes_effect() -> Outcome {
    let (_broker, client) = start(1).await?;
    client.producer(Default::default())?.send(Message::new("t", "v")).await?;
    let worker = client.queue_consumer("t", &["t"], Default::default())?;
    let job = worker.recv().await.unwrap()?;
    worker.close_within(Duration::ZERO).await;
    let acked = job.ack().await.is_ok();
    let partitions = client.admin().describe_queue("t").await?;
    assert_eq!(partitions.values().all(|p| p.low_offset == 1), acked);
    Ok(())
}
