//! What clients/rust/pulsemq/examples/speed.rs does, with rdkafka.

use std::error::Error;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, Producer, ProducerContext};
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const TIMEOUT: Duration = Duration::from_secs(60);
const USAGE: &str = "the arguments are BROKERS TOPIC COUNT SIZE [keyed|latency]";

/// Ends the program if a send fails.
struct Strict;

impl ClientContext for Strict {}

impl ProducerContext for Strict {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if let Err((e, _)) = result {
            eprintln!("a send failed: {e}");
            std::process::exit(1);
        }
    }
}

fn main() -> Result {
    let [_, brokers, topic, count, size, mode @ ..] = &std::env::args().collect::<Vec<_>>()[..]
    else {
        return Err(USAGE.into());
    };
    let (count, value) = (count.parse()?, vec![0; size.parse()?]);
    match mode.concat().as_str() {
        "" => peaks(brokers, topic, count, value),
        "keyed" => keyed(brokers, topic, count, value),
        "latency" => latency(brokers, topic, count, value),
        _ => Err(USAGE.into()),
    }
}

fn producer_config(brokers: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", brokers)
        .set("enable.idempotence", "true")
        .set("delivery.report.only.error", "true");
    config
}

fn consumer(brokers: &str, topic: &str) -> Result<BaseConsumer> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", topic)
        .set("enable.auto.commit", "false")
        .set("fetch.queue.backoff.ms", "1") // by default a second, whenever its queue is full
        .create()?;
    let mut start = TopicPartitionList::new();
    for partition in consumer.fetch_metadata(Some(topic), TIMEOUT)?.topics()[0].partitions() {
        start.add_partition_offset(topic, partition.id(), Offset::Offset(0))?;
    }
    consumer.assign(&start)?;
    Ok(consumer)
}

fn send(producer: &BaseProducer<Strict>, mut record: BaseRecord<'_, str, [u8]>) -> Result {
    while let Err((e, unsent)) = producer.send(record) {
        if e != KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull) {
            return Err(e.into());
        }
        std::thread::sleep(Duration::from_millis(1));
        producer.poll(Duration::ZERO); // reports failed sends
        record = unsent;
    }
    Ok(())
}

/// Waits for all results. `flush` alone checks for them only every 100 ms.
fn flush(producer: &BaseProducer<Strict>) -> Result {
    while producer.in_flight_count() > 0 {
        std::thread::sleep(Duration::from_millis(1));
        producer.poll(Duration::ZERO);
    }
    Ok(producer.flush(TIMEOUT)?)
}

fn keyed(brokers: &str, topic: &str, count: usize, value: Vec<u8>) -> Result {
    let producer = producer_config(brokers).create_with_context(Strict)?;
    let mut began = Instant::now();
    for keys in [0..count / 4, count / 4..count / 4 + count] {
        began = Instant::now();
        for key in keys {
            send(
                &producer,
                BaseRecord::to(topic).key(&*key.to_string()).payload(&value),
            )?;
        }
        flush(&producer)?;
    }
    println!("keyed {}", began.elapsed().as_secs_f64());
    Ok(())
}

fn latency(brokers: &str, topic: &str, count: usize, mut value: Vec<u8>) -> Result {
    let consumer = consumer(brokers, topic)?;
    let producer = producer_config(brokers)
        .set("linger.ms", "0")
        .create_with_context(Strict)?;
    send(&producer, BaseRecord::to(topic).payload(&value))?;
    consumer.poll(TIMEOUT).ok_or("no record arrived")??;
    let began = Instant::now();
    let receiving = std::thread::spawn(move || {
        let mut times = Vec::new();
        while times.len() < count {
            let record = consumer.poll(TIMEOUT).ok_or("no record arrived")??;
            let sent = f64::from_be_bytes(record.payload().unwrap_or_default()[..8].try_into()?);
            times.push(began.elapsed().as_secs_f64() - sent);
        }
        Result::Ok(times.split_off(count / 2))
    });
    value.resize(value.len().max(8), 0);
    for key in 0..count as u64 {
        std::thread::sleep(Duration::from_millis(5 * key).saturating_sub(began.elapsed()));
        value[..8].copy_from_slice(&began.elapsed().as_secs_f64().to_be_bytes());
        send(
            &producer,
            BaseRecord::to(topic).key(&*key.to_string()).payload(&value),
        )?;
    }
    flush(&producer)?;
    let mut times = receiving.join().map_err(|_| "the consumer panicked")??;
    times.sort_by(f64::total_cmp);
    println!("latency {}", times[times.len() / 2]);
    Ok(())
}

fn peaks(brokers: &str, topic: &str, count: usize, value: Vec<u8>) -> Result {
    let producer = producer_config(brokers).create_with_context(Strict)?;
    let send = |count: usize| {
        (0..count).try_for_each(|_| send(&producer, BaseRecord::to(topic).payload(&value)))?;
        flush(&producer)
    };
    send(1)?; // its producer id comes by a timer, which is not measured
    let began = Instant::now();
    send(count - 1)?;
    println!("produce {}", began.elapsed().as_secs_f64());

    let consumer = consumer(brokers, topic)?;
    consumer.poll(TIMEOUT).ok_or("no record arrived")??;
    let began = Instant::now();
    for record in consumer.iter().take(count - 1) {
        assert_eq!(record?.payload().map(<[u8]>::len), Some(value.len()));
    }
    println!("consume {}", began.elapsed().as_secs_f64());
    Ok(())
}
