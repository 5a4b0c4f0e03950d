//! The SDK inside an application: handlers, runtimes, partitioners, spans and the test broker.

mod emails;
mod handlers;
#[cfg(feature = "tracing")]
mod spans;

use std::time::Duration;

use pulsemq::testing::{Broker, BrokerOptions};
use pulsemq::{Client, Code, Error, ErrorKind, Message, TopicOptions};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

const PATIENCE: Duration = Duration::from_secs(120);

/// Returns a broker that has the queue `t`, and a client.
async fn start(partitions: u32) -> Outcome<(Broker, Client)> {
    let broker = Broker::start(&[])?;
    let client = Client::connect(broker.address()).await?;
    let config = &[("queue.backoff.ms", "1h")];
    client.admin().create_queue("t", "t", TopicOptions { partitions, replicas: 0, config }).await?;
    Ok((broker, client))
}

#[test]
fn the_readme_shows_the_tested_code() {
    let readme = include_str!("../../../README.md");
    assert!(readme.contains(include_str!("emails.rs")));
}

#[test]
fn calls_fail_once_the_runtime_of_their_client_is_gone() -> Outcome {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (first, message) = (runtime()?, || Message::new("t", "v"));
    let (_broker, client) = first.block_on(start(1))?;
    let producer = client.producer(Default::default())?;
    let group = client.group_consumer("g", &["t"], Default::default())?;
    let worker = client.queue_consumer("t", &["t"], Default::default())?;
    let consumer = first.block_on(client.consumer(&["t"], Default::default()))?;
    let requester = first.block_on(client.requester("t.dead"))?;
    first.block_on(producer.send(message()))?;
    let job = first.block_on(worker.recv()).unwrap()?;
    let unsent = first.block_on(producer.submit(message()))?;
    drop(first.block_on(producer.submit(message()))?);
    drop(first);

    let calls = async {
        job.lost().await;
        let errors: [Option<Error>; 11] = [
            unsent.await.err(),
            producer.send(message()).await.err(),
            client.producer(Default::default())?.send(message()).await.err(),
            consumer.recv().await.unwrap().err(),
            client.consumer(&["t"], Default::default()).await.err(),
            group.recv().await.unwrap().err(),
            worker.recv().await.unwrap().err(),
            job.ack().await.err(),
            requester.request(message(), PATIENCE).await.err(),
            client.admin().topics().await.err(),
            client.transact(async |tx| tx.send(message()).await).await.err(),
        ];
        for (i, e) in errors.into_iter().map(Option::unwrap).enumerate() {
            let e = e.reason().unwrap_or(&e);
            assert!(e.kind() == ErrorKind::Closed && e.to_string().contains("runtime"), "{i}: {e}");
        }
        assert_eq!(producer.close().await.unwrap_err().kind(), ErrorKind::SendsFailed { count: 1 });
        client.close().await?;
        Ok(())
    };
    runtime()?.block_on(async { tokio::time::timeout(PATIENCE, calls).await? })
}

#[tokio::test]
async fn a_custom_partitioner_chooses_partitions() -> Outcome {
    let (_broker, client) = start(4).await?;
    let plain = client.producer(Default::default())?;
    let producer = plain.clone().with_partitioner(|message, partitions| {
        assert_eq!(partitions, 4);
        str::from_utf8(message.value?).ok()?.parse().ok()
    });
    let message = |value| Message::new("t", value).key("anna");
    let consumer = client.consumer(&["t"], Default::default()).await?;
    for (value, partition) in [("1", 1), ("2", 2)] {
        producer.send(message(value).deliver(Duration::from_millis(1))).await?;
        assert_eq!(consumer.recv().await.unwrap()?.partition, partition);
    }
    assert_eq!(producer.send(message("3")).await?.partition, 3);
    assert_eq!(producer.send(Message { partition: Some(0), ..message("3") }).await?.partition, 0);
    assert_eq!(producer.send(message("4")).await.unwrap_err().code(), Code::INVALID_PARTITION);
    let by_key = plain.send(message("4")).await?.partition;
    assert_eq!(producer.send(message("any")).await?.partition, by_key);
    Ok(())
}

#[tokio::test]
async fn the_test_broker_keeps_its_data_across_a_restart() -> Outcome {
    let settings = &["memory.limit=512MiB"];
    let mut broker =
        Broker::start_with(BrokerOptions { topics: &["t"], settings, ..Default::default() })?;
    let client = Client::connect(broker.address()).await?;
    let producer = client.producer(Default::default())?;
    producer.send(Message::new("t", "before")).await?;
    broker.restart()?;
    producer.send(Message::new("t", "after")).await?;
    let values: Vec<_> = broker.messages("t").await?.into_iter().flat_map(|r| r.value).collect();
    assert_eq!(values, ["before", "after"]);
    assert!(broker.messages("missing").await.is_err());
    let late = broker.wait_until_idle_within("g", Duration::ZERO).await.unwrap_err();
    assert_eq!(late.kind(), std::io::ErrorKind::TimedOut, "{late}");
    let group = client.group_consumer("g", &["t"], Default::default())?;
    tokio::spawn(async move { group.handle(async |_| Ok::<_, Error>(())).await });
    Ok(broker.wait_until_idle_within("g", PATIENCE).await?)
}

#[tokio::test]
async fn three_test_nodes_allow_three_replicas() -> Outcome {
    assert!(Broker::start_with(BrokerOptions { nodes: 0, ..Default::default() }).is_err());
    let broker = Broker::start_with(BrokerOptions { nodes: 3, ..Default::default() })?;
    let admin = Client::connect(broker.address()).await?.admin();
    admin.create_topic("t", TopicOptions { partitions: 1, replicas: 3, config: &[] }).await?;
    Ok(())
}
