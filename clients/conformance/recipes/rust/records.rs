//! A loop over a consumer group's records, which SIGTERM closes.

use tokio::signal::unix::{SignalKind, signal};

use crate::sink;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let group = client.group_consumer("work", &["work"], sink::group(Default::default()))?;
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
