//! Fills an empty topic, reads it, works on it as a queue and with a group's handler, and prints
//! the seconds of each phase.
//!
//! `cargo run --release --example speed BROKERS TOPIC COUNT SIZE [keyed|latency|relay]`
//!
//! `keyed` instead times messages with distinct keys, and `latency` prints the median time to a
//! consumer at 200 messages per second. `relay` sends a message for each key on its input, and
//! prints the keys that are acknowledged and delivered.

use std::time::{Duration, Instant};

use pulsemq::{Client, Message, Record};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const BATCH_SIZE: usize = 1000;
const USAGE: &str = "usage: speed BROKERS TOPIC COUNT SIZE [keyed|latency|relay]";

#[tokio::main]
async fn main() -> Result {
    let [_, brokers, topic, count, size, mode @ ..] = &std::env::args().collect::<Vec<_>>()[..]
    else {
        return Err(USAGE.into());
    };
    let (count, value) = (count.parse()?, vec![0; size.parse()?]);
    let client = Client::connect(brokers).await?;
    match mode.concat().as_str() {
        "" => peaks(client, topic, count, value).await,
        "keyed" => keyed(client, topic, count, value).await,
        "latency" => latency(client, topic, count, value).await,
        "relay" => relay(client, topic, value).await,
        _ => Err(USAGE.into()),
    }
}

async fn keyed(client: Client, topic: &str, count: usize, value: Vec<u8>) -> Result {
    let (producer, mut began) = (client.producer(Default::default())?, Instant::now());
    for keys in [0..count / 4, count / 4..count / 4 + count] {
        began = Instant::now();
        for key in keys {
            producer.submit(Message::new(topic, &value).key(&key.to_string())).await?;
        }
        producer.flush().await?;
    }
    println!("keyed {}", began.elapsed().as_secs_f64());
    Ok(())
}

async fn latency(client: Client, topic: &str, count: usize, mut value: Vec<u8>) -> Result {
    let consumer = client.consumer(&[topic], Default::default()).await?;
    let (producer, began) = (client.producer(Default::default())?, Instant::now());
    producer.send(Message::new(topic, &value)).await?;
    consumer.recv().await.ok_or("the consumer is closed")??;
    let receiving = tokio::spawn(async move {
        let mut times = Vec::new();
        while times.len() < count {
            let record = consumer.recv().await.ok_or("the consumer is closed")??;
            let sent = f64::from_be_bytes(record.value.unwrap_or_default()[..8].try_into()?);
            times.push(began.elapsed().as_secs_f64() - sent);
        }
        Result::Ok(times.split_off(count / 2))
    });
    value.resize(value.len().max(8), 0);
    let mut ticks = tokio::time::interval(Duration::from_millis(5));
    for key in 0..count {
        ticks.tick().await;
        value[..8].copy_from_slice(&began.elapsed().as_secs_f64().to_be_bytes());
        producer.submit(Message::new(topic, &value).key(&key.to_string())).await?;
    }
    producer.flush().await?;
    let mut times = receiving.await??;
    times.sort_by(f64::total_cmp);
    println!("latency {}", times[times.len() / 2]);
    Ok(())
}

async fn relay(client: Client, topic: &str, value: Vec<u8>) -> Result {
    let report = |event: &'static str| {
        move |record: Record| {
            println!("{event} {}", String::from_utf8_lossy(&record.key.unwrap_or_default()));
            std::future::ready(Result::Ok(()))
        }
    };
    let (lines, mut keys) = tokio::sync::mpsc::channel(BATCH_SIZE);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|l| lines.blocking_send(l)));
    let producer = client.producer(Default::default())?;
    let mut sends = tokio::task::JoinSet::<pulsemq::Result<String>>::new();
    let send = async {
        loop {
            tokio::select! {
                Some(acked) = sends.join_next() => println!("acked {}", acked??),
                line = keys.recv() => {
                    let Some(key) = line.transpose()? else { return Result::Ok(()) };
                    let delivery = producer.submit(Message::new(topic, &value).key(&key)).await?;
                    sends.spawn(async move { delivery.await.map(|_| key) });
                }
            }
        }
    };
    let group = client.group_consumer(&format!("{topic}-readers"), &[topic], Default::default())?;
    let queue = client.queue_consumer(&format!("{topic}-workers"), &[topic], Default::default())?;
    tokio::select! {
        ended = group.handle(report("stream")) => Ok(ended?),
        ended = queue.handle(report("queue")) => Ok(ended?),
        ended = send => ended,
    }
}

async fn peaks(client: Client, topic: &str, count: usize, value: Vec<u8>) -> Result {
    let (producer, began) = (client.producer(Default::default())?, Instant::now());
    for _ in 0..count {
        producer.submit(Message::new(topic, &value)).await?;
    }
    producer.flush().await?;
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
    worker.close().await;
    handle(client, topic, count, value.len()).await
}

async fn handle(client: Client, topic: &str, count: usize, size: usize) -> Result {
    let group = client.group_consumer("handlers", &[topic], Default::default())?;
    let (mut began, mut seen, done) = (None, 0, tokio::sync::Notify::new());
    let handler = |batch: Vec<Record>| {
        let began = *began.get_or_insert_with(Instant::now);
        seen += batch.len();
        for record in batch {
            assert_eq!(record.value.map(|read| read.len()), Some(size));
        }
        if seen == count {
            println!("handle {}", began.elapsed().as_secs_f64());
            done.notify_one();
        }
        std::future::ready(Result::Ok(()))
    };
    tokio::select! {
        ended = group.handle_batches(BATCH_SIZE, handler) => ended?,
        () = done.notified() => {}
    }
    Ok(())
}
