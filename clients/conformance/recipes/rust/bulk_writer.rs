//! A group that collects a batch with `timeout_at`, writes, acks and commits it, until SIGTERM.

use std::time::Duration;

use pulsemq::{Code, ConsumerOptions, GroupConsumer, GroupOptions, Record, Start};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout_at};

use crate::sink;

const BATCH_SIZE: usize = 100;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let options = GroupOptions { commit_interval: None, ..Default::default() };
    let group = client.group_consumer("work", &["work"], sink::group(options))?;
    let mut terminate = signal(SignalKind::terminate())?;
    loop {
        let first = tokio::select! {
            biased;
            _ = terminate.recv() => break,
            first = group.recv() => first.ok_or("the consumer has ended")?,
        };
        let batch = collect(&group, first).await?;
        if batch.is_empty() {
            continue;
        }
        let values: Vec<_> = batch.iter().map(|record| &record.value).collect();
        sink::work(&values).await?;
        group.ack_batch(&batch);
        match group.commit().await {
            Ok(()) => sink::committed(&values).await?,
            Err(e) => tolerate(e)?,
        }
    }
    Ok(client.close().await?)
}

async fn collect(
    group: &GroupConsumer,
    mut next: pulsemq::Result<Record>,
) -> pulsemq::Result<Vec<Record>> {
    let (mut batch, deadline) = (Vec::new(), Instant::now() + Duration::from_millis(10));
    loop {
        match next {
            Ok(record) => batch.push(record),
            Err(e) => tolerate(e)?,
        }
        if batch.len() == BATCH_SIZE {
            return Ok(batch);
        }
        let Ok(Some(received)) = timeout_at(deadline, group.recv()).await else { return Ok(batch) };
        next = received;
    }
}

fn tolerate(e: pulsemq::Error) -> pulsemq::Result<()> {
    if !e.temporary() && e.notice().is_none() && e.code() != Code::STALE_EPOCH {
        return Err(e);
    }
    eprintln!("continuing after {e}");
    Ok(())
}
