//! A small shop with orders, a billing group, and an email queue with retries and dead letters.
//!
//! `cargo run --example shop mq://localhost:9090`

use std::time::Duration;

use bytes::Bytes;
use pulsemq::{Client, Message, Producer, Result, TopicOptions};

fn text(bytes: &Option<Bytes>) -> String {
    String::from_utf8_lossy(bytes.as_deref().unwrap_or_default()).into()
}

async fn bill(client: &Client, producer: &Producer, orders: i64) -> Result<()> {
    let billing = client.group_consumer("billing", &["orders"], Default::default())?;
    let last_order = tokio::sync::Notify::new();
    let handling = billing.handle(|order| {
        if order.offset == orders - 1 {
            last_order.notify_one(); // a real service would keep running
        }
        println!("billed {} for {}", text(&order.key), text(&order.value));
        let (producer, customer) = (producer.clone(), text(&order.key));
        async move { producer.send(Message::new("emails", &customer)).await.map(drop) }
    });
    let closing = async {
        last_order.notified().await;
        billing.close().await; // waits for the running handler, and commits
        Ok(())
    };
    tokio::try_join!(handling, closing).map(drop)
}

async fn mail(client: &Client, known: &[&str], deliveries: usize) -> Result<()> {
    let emails = client.queue_consumer("mailers", &["emails"], Default::default())?;
    for _ in 0..deliveries {
        let Some(message) = emails.recv().await.transpose()? else { break };
        let customer = text(&message.value);
        if !known.contains(&customer.as_str()) {
            message.reject("no such address").await?;
        } else if customer == "anna" && message.attempt() == 1 {
            message.nack(Duration::from_millis(100), "mail server is busy").await?;
        } else {
            println!("mailed {customer} in attempt {}", message.attempt());
            message.ack().await?;
        }
    }
    emails.close().await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::connect(&std::env::args().nth(1).unwrap_or_default()).await?;
    let (admin, single) = (client.admin(), TopicOptions { partitions: 1, ..Default::default() });
    admin.create_topic("orders", single).await?;
    admin.create_topic("emails.dead", single).await?;
    let config = &[("dead.letter.topic", "emails.dead")];
    admin.create_topic("emails", TopicOptions { config, ..single }).await?;

    let producer = client.producer(Default::default())?;
    producer.send(Message::new("orders", "two chairs").key("anna")).await?;
    producer.send(Message::new("orders", "a table").key("bert")).await?;
    bill(&client, &producer, 2).await?;
    mail(&client, &["anna"], 3).await?;

    if let Some(dead) = client.consumer(&["emails.dead"], Default::default()).await?.recv().await {
        let customer = text(&dead?.value);
        producer.send(Message::new("emails", &customer)).await?;
        println!("replayed the email to {customer}");
    }
    mail(&client, &["anna", "bert"], 1).await?;
    client.close().await
}
