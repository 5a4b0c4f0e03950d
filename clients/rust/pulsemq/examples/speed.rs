//! Fills an empty topic, reads it, works on it as a queue, and prints the seconds of each phase.
//!
//! `cargo run --release --example speed BROKERS TOPIC COUNT SIZE`

use std::time::Instant;

use pulsemq::{Client, Message};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, brokers, topic, count, size] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: speed BROKERS TOPIC COUNT SIZE".into());
    };
    let (count, value) = (count.parse::<usize>()?, vec![0; size.parse()?]);
    let client = Client::connect(brokers).await?;

    let (producer, began) = (client.producer(Default::default())?, Instant::now());
    for _ in 0..count {
        producer.submit(Message::new(topic, &value)).await?;
    }
    assert_eq!(producer.flush().await, 0, "some messages were not stored");
    println!("produce {}", began.elapsed().as_secs_f64());

    let began = Instant::now();
    let consumer = client.consumer(&[topic], Default::default()).await?;
    for _ in 0..count {
        let record = consumer.recv().await.ok_or("the consumer is closed")??;
        assert_eq!(record.value.map(|read| read.len()), Some(value.len()));
    }
    println!("consume {}", began.elapsed().as_secs_f64());

    let worker = client.queue_consumer("workers", &[topic], Default::default())?;
    let mut ack = worker.recv().await.ok_or("the worker is closed")??.ack();
    let began = Instant::now();
    for _ in 0..count / 4 {
        ack = worker.recv().await.ok_or("the worker is closed")??.ack();
    }
    ack.await?;
    println!("work {}", began.elapsed().as_secs_f64());
    Ok(())
}
