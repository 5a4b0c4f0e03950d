//! What clients/rust/pulsemq/examples/speed.rs does, with rdkafka.

use std::error::Error;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

const TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> Result<(), Box<dyn Error>> {
    let [_, brokers, topic, count, size] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("the arguments are BROKERS TOPIC COUNT SIZE".into());
    };
    let (count, value) = (count.parse::<usize>()?, vec![0u8; size.parse()?]);
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("enable.idempotence", "true")
        .set("delivery.report.only.error", "true")
        .create()?;
    let send = |mut left: usize| {
        while left > 0 {
            match producer.send(BaseRecord::<(), _>::to(topic).payload(&value)) {
                Ok(()) => left -= 1,
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                    std::thread::sleep(Duration::from_millis(1));
                }
                Err((e, _)) => return Err(e),
            }
        }
        producer.flush(TIMEOUT)
    };
    send(1)?; // its producer id comes by a timer, which is not measured
    let began = Instant::now();
    send(count - 1)?;
    println!("produce {}", began.elapsed().as_secs_f64());

    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", topic)
        .set("enable.auto.commit", "false")
        .set("fetch.queue.backoff.ms", "1") // by default a second, whenever its queue is full
        .create()?;
    let mut start = TopicPartitionList::new();
    start.add_partition_offset(topic, 0, Offset::Offset(0))?;
    consumer.assign(&start)?;
    consumer.poll(TIMEOUT).ok_or("no record arrived")??;
    let began = Instant::now();
    for record in consumer.iter().take(count - 1) {
        assert_eq!(record?.payload().map(<[u8]>::len), Some(value.len()));
    }
    println!("consume {}", began.elapsed().as_secs_f64());
    Ok(())
}
