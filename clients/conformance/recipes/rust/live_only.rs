//! A loop that reads only live messages, because it seeks to the end of each assigned partition.

use std::sync::Arc;

use pulsemq::{GroupOptions, OnRebalance, Rebalance, Start};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};

use crate::sink;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let admin = client.admin();
    let skip_to_the_end: OnRebalance = Arc::new(move |what, partitions, reader| {
        if what == Rebalance::Assigned {
            let ends = Handle::current().block_on(admin.offsets("work", Start::Latest)).unwrap();
            for p in partitions {
                reader.seek(&p.topic, p.partition, ends[p.partition as usize]).unwrap();
            }
        }
    });
    let options = GroupOptions { on_rebalance: Some(skip_to_the_end), ..Default::default() };
    let group = client.group_consumer("work", &["work"], sink::group(options))?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut records = group.records();
    loop {
        let next = tokio::select! {
            biased;
            _ = terminate.recv() => break,
            next = records.recv() => next,
        };
        match next.ok_or("the consumer has ended")? {
            Ok(delivery) => {
                sink::work(&delivery.value).await?;
                delivery.ack();
            }
            Err(e) if e.temporary() || e.notice().is_some() => eprintln!("continuing after {e}"),
            Err(e) => return Err(e.into()),
        }
    }
    Ok(client.close().await?)
}
