//! Handles messages until SIGTERM or Ctrl-C, and then finishes the running ones.
use pulsemq::{Client, Message, Record};
use tokio::signal::unix::{SignalKind, signal};

async fn bill(sale: Record) -> std::io::Result<()> {
    println!("billed {:?}", sale.value);
    Ok(()) // an error ends `handle`, and the message is redelivered
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let brokers = std::env::args().nth(1).unwrap_or("mq://localhost:9090".into());
    let client = Client::connect(&brokers).await?;
    client.admin().create_topic("orders", Default::default()).await?;
    client.producer(Default::default())?.send(Message::new("orders", "a table")).await?;

    let group = client.group_consumer("billing", &["orders"], Default::default())?;
    let group = group.with_concurrency(4);
    let mut terminate = signal(SignalKind::terminate())?;
    let shut_down = async {
        tokio::select! { _ = terminate.recv() => {}, _ = tokio::signal::ctrl_c() => {} }
        // Running handlers are canceled after 25 s. Kubernetes kills the process after 30 s.
        group.close_within(std::time::Duration::from_secs(25)).await;
        Ok(())
    };
    let outcome = tokio::try_join!(group.handle(bill), shut_down);
    let closed = client.close().await; // commits the finished messages, even after a failure
    Ok(outcome.and(closed)?)
}
