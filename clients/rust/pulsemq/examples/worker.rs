//! Processes jobs until SIGTERM or Ctrl-C, and then finishes the running ones.
use pulsemq::{Client, Json, QueueOptions, Record, Sender};
use tokio::signal::unix::{SignalKind, signal};

#[derive(serde::Serialize, serde::Deserialize)]
struct Email {
    to: String,
}

async fn send_email(email: Email, _: Record) -> std::io::Result<()> {
    println!("sent to {}", email.to);
    Ok(()) // an error retries the job
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let brokers = std::env::args().nth(1).unwrap_or("mq://localhost:9090".into());
    let client = Client::connect(&brokers).await?;
    client.admin().create_queue("emails", "emails", Default::default()).await?;
    let emails = client.producer(Default::default())?.typed("emails", Json);
    emails.send(&Email { to: "anna".into() }).await?;

    let options = QueueOptions { concurrency: 8, ..Default::default() };
    let worker = client.queue_consumer("emails", &["emails"], options)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let shut_down = async {
        tokio::select! { _ = terminate.recv() => {}, _ = tokio::signal::ctrl_c() => {} }
        // Running jobs are canceled and released after 25 s. Kubernetes kills a process after 30 s.
        worker.close_within(std::time::Duration::from_secs(25)).await;
        Ok(())
    };
    tokio::try_join!(worker.handle_typed(Json, send_email), shut_down)?;
    client.close().await?;
    Ok(())
}
