//! A loop over a consumer group's records, which SIGTERM closes.

use pulsemq::{ConsumerOptions, GroupOptions, Start};
use tokio::signal::unix::{SignalKind, signal};

use crate::sink;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let options = GroupOptions { ..Default::default() };
    let group = client.group_consumer("work", &["work"], sink::group(options))?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut records = group.records();
    loop {
        // Asking for the next message comes first, because that finishes the current one.
        let next = tokio::select! {
            biased;
            next = records.recv() => next,
            _ = terminate.recv() => break,
        };
        match next.ok_or("the consumer has ended")? {
            Ok(record) => sink::work(&record.value).await?,
            Err(e) if e.temporary() || e.notice().is_some() => eprintln!("continuing after {e}"),
            Err(e) => return Err(e.into()),
        }
    }
    client.close().await;
    Ok(())
}
