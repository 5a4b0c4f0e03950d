//! A group as a stream with concurrent handlers. It is closed when the pipeline fails, or on SIGTERM.

use futures_util::{StreamExt, TryStreamExt};
use pulsemq::GroupDelivery;
use tokio::signal::unix::{SignalKind, signal};

use crate::sink;

async fn save(delivery: GroupDelivery) -> Result<(), sink::Failure> {
    sink::work(&delivery.value).await?;
    delivery.ack();
    Ok(())
}

/// Moves the delivery to another thread, as a program with a blocking database driver does.
async fn save_blocking(delivery: GroupDelivery) -> Result<(), sink::Failure> {
    let runtime = tokio::runtime::Handle::current();
    let roll_back = |_: &sink::Failure| std::thread::sleep(std::time::Duration::from_secs(1));
    tokio::task::spawn_blocking(move || runtime.block_on(save(delivery)).inspect_err(roll_back))
        .await?
}

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let mut group = client.group_consumer("work", &["work"], sink::group(Default::default()))?;
    let mut terminate = signal(SignalKind::terminate())?;
    let pipeline = group.by_ref().err_into().try_for_each_concurrent(8, save);
    let outcome = tokio::select! { outcome = pipeline => outcome, _ = terminate.recv() => Ok(()) };
    group.close().await;
    outcome
}
