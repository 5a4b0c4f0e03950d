//! A loop that prints every error and reads on.

use crate::sink;

#[tokio::main]
pub async fn main() -> Result<(), sink::Failure> {
    let client = sink::connect().await?;
    let group = client.group_consumer("work", &["work"], sink::group(Default::default()))?;
    while let Some(next) = group.recv().await {
        let work = async {
            let record = next?;
            sink::work(&record.value).await?;
            group.ack(&record);
            Ok::<_, sink::Failure>(())
        };
        if let Err(e) = work.await {
            eprintln!("continuing after {e}");
        }
    }
    Err("the consumer has ended".into())
}
