//! A group in manual mode that collects messages until a read times out, and then writes and acks them.

use std::time::Duration;

use pulsemq::{GroupConsumer, GroupOptions};
use tokio::time::timeout;

use crate::sink;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let options = GroupOptions { commit_interval: None, ..Default::default() };
    let group = client.group_consumer("work", &["work"], sink::group(options))?;
    let outcome = collect(&group).await;
    client.close().await?;
    outcome
}

async fn collect(group: &GroupConsumer) -> Result<(), sink::Failure> {
    let mut rows = Vec::new();
    loop {
        match timeout(Duration::from_millis(200), group.recv()).await {
            Ok(next) => rows.push(next.ok_or("the consumer has ended")??),
            Err(_) if rows.is_empty() => {}
            Err(_) => {
                sink::work(rows.iter().map(|row| &row.value).collect::<Vec<_>>()).await?;
                group.ack_batch(&rows);
                rows.clear();
            }
        }
    }
}
