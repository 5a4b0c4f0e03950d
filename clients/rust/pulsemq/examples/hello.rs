//! Sends a message and reads it back.
use pulsemq::{Client, Message};

#[tokio::main]
async fn main() -> pulsemq::Result<()> {
    let brokers = std::env::args().nth(1).unwrap_or("mq://localhost:9090".into());
    let client = Client::connect(&brokers).await?;
    client.admin().create_topic("sales", Default::default()).await?;
    let producer = client.producer(Default::default())?;
    producer.send(Message::new("sales", "two chairs").key("anna")).await?;
    let consumer = client.consumer(&["sales"], Default::default()).await?;
    if let Some(record) = consumer.recv().await {
        println!("{:?}", record?.value);
    }
    Ok(())
}
