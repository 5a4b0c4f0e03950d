//! A group in manual mode whose messages are processed and acked by other tasks.

use pulsemq::{GroupOptions, Reader};
use tokio::task::JoinSet;

use crate::sink;

const TASKS_MAX: usize = 8;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let options = GroupOptions { commit_interval: None, ..Default::default() };
    let group = client.group_consumer("work", &["work"], sink::group(options))?;
    let mut tasks = JoinSet::<std::io::Result<()>>::new();
    loop {
        tokio::select! {
            Some(done) = tasks.join_next() => done??,
            next = group.recv(), if tasks.len() < TASKS_MAX => {
                let next = next.ok_or("the consumer has ended")?;
                let record = next.inspect_err(|e| eprintln!("{e}"))?;
                let group = Reader::clone(&group);
                tasks.spawn(async move {
                    sink::work(&record.value).await?;
                    group.ack(&record);
                    Ok(())
                });
            }
        }
    }
}
