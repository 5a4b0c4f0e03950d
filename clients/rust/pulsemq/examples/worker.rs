//! Processes jobs until SIGTERM or Ctrl-C, and then finishes the running ones.
use pulsemq::{Client, Json, QueueOptions, Record, Sender};
use tokio::signal::unix::{SignalKind, signal};

#[derive(serde::Serialize, serde::Deserialize)]
struct Report {
    to: String,
}

async fn send_report(report: Report, _: Record) -> std::io::Result<()> {
    println!("sent to {}", report.to);
    Ok(()) // an error retries the job
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let brokers = std::env::args().nth(1).unwrap_or("mq://localhost:9090".into());
    let client = Client::connect(&brokers).await?;
    client.admin().create_queue("reports", "reports", Default::default()).await?;
    let reports = client.producer(Default::default())?.typed("reports", Json);
    reports.send(&Report { to: "anna".into() }).await?;

    let options = QueueOptions { concurrency: 8, ..Default::default() };
    let worker = client.queue_consumer("reports", &["reports"], options)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let shut_down = async {
        tokio::select! { _ = terminate.recv() => {}, _ = tokio::signal::ctrl_c() => {} }
        worker.close().await; // waits for the running jobs and releases the prefetched ones
        Ok(())
    };
    tokio::try_join!(worker.handle_typed(Json, send_report), shut_down)?;
    client.close().await;
    Ok(())
}
