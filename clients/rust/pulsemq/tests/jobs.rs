//! Failed jobs and queue settings.

use std::sync::Mutex;
use std::time::Duration;

use pulsemq::protocol::JobState;
use pulsemq::testing::Broker;
use pulsemq::*;

struct Warnings(Mutex<String>);

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        self.0.lock().unwrap().push_str(&record.args().to_string());
    }

    fn flush(&self) {}
}

async fn soon<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(120), work).await.unwrap()
}

#[tokio::test]
async fn a_queue_that_differs_fails_unless_its_settings_are_updated() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    admin.create_queue("t", "t", Default::default()).await?;
    let settings = admin.describe_topic("t").await?.configs;
    assert!(settings.iter().any(|s| s.value == "reject-producers"));
    let config = &[("queue.backoff.ms", "60000, 90000"), ("retention.bytes", "1024MiB")];
    let changed = TopicOptions { config, ..Default::default() };
    let e = admin.create_queue("t", "t", changed).await.unwrap_err();
    assert_eq!(e.code(), Code::TOPIC_EXISTS);
    assert!(config.iter().all(|(_, value)| e.to_string().contains(value)), "{e}");
    let wider = admin.create_or_update_queue("t", "t", TopicOptions { partitions: 99, ..changed });
    assert!(wider.await.unwrap_err().to_string().ends_with("not 99"));
    assert_eq!(admin.describe_topic("t").await?.configs, settings);
    admin.create_or_update_queue("t", "t", changed).await?;
    admin.create_queue("t", "t", changed).await
}

#[tokio::test]
async fn an_existing_topic_gets_a_dead_letter_topic() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    for (name, given, dead) in [("a", None, "a.dead"), ("b", Some("x"), "x"), ("c", Some(""), "")] {
        admin.create_topic(name, Default::default()).await?;
        let config = given.map(|given| ("dead.letter.topic", given));
        let options = TopicOptions { config: config.as_slice(), ..Default::default() };
        admin.create_queue(name, name, options).await?;
        let settings = admin.describe_topic(name).await?.configs;
        assert!(settings.iter().any(|s| s.key == "dead.letter.topic" && s.value == dead), "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn a_setting_that_the_broker_spells_differently_is_no_difference() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    let mut failures = Vec::new();
    for (name, key, value, other) in [
        ("a", "queue.backoff.ms", "1s,5s,5s", "1s,1s,5s"),
        ("b", "flush.ms", "5000us", "5000"),
        ("c", "flush.ms", "5000000ns", "5ns"),
        ("d", "durability", " batch", "sync"),
    ] {
        let options = TopicOptions { config: &[(key, value)], ..Default::default() };
        admin.create_queue(name, name, options).await?;
        failures.extend(admin.create_queue(name, name, options).await.err().map(|e| e.to_string()));
        let differs = TopicOptions { config: &[(key, other)], ..options };
        let e = admin.create_queue(name, name, differs).await.unwrap_err();
        assert_eq!(e.code(), Code::TOPIC_EXISTS, "{other}");
    }
    assert!(failures.is_empty(), "{failures:?}");
    Ok(())
}

#[tokio::test]
async fn a_mirror_gets_no_dead_letter_topic() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    let mirror = TopicOptions { config: &[("mirror", "true")], ..Default::default() };
    admin.create_topic("t", mirror).await?;
    let settings = admin.describe_topic("t").await?.configs;
    admin.create_queue("t", "t", Default::default()).await?;
    assert_eq!(admin.describe_topic("t.dead").await.unwrap_err().code(), Code::UNKNOWN_TOPIC);
    let named = TopicOptions { config: &[("dead.letter.topic", "x")], ..Default::default() };
    assert_eq!(admin.create_queue("t", "t", named).await.unwrap_err().code(), Code::TOPIC_EXISTS);
    assert_eq!(admin.describe_topic("t").await?.configs, settings);
    Ok(())
}

#[tokio::test]
async fn an_invalid_update_leaves_no_dead_letter_topic() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    admin.create_topic("t", Default::default()).await?;
    let invalid = TopicOptions { config: &[("retention.ms", "soon")], ..Default::default() };
    let e = admin.create_or_update_queue("t", "t", invalid).await.unwrap_err();
    assert_eq!(e.code(), Code::INVALID_CONFIG);
    let dead = admin.describe_topic("t.dead").await.err().map(|e| e.code());
    assert_eq!(dead, Some(Code::UNKNOWN_TOPIC));
    let valid = TopicOptions { config: &[("retention.ms", "1d")], ..invalid };
    admin.create_or_update_queue("t", "t", valid).await?;
    admin.describe_topic("t.dead").await.map(drop)
}

#[tokio::test]
async fn a_missing_topic_is_logged() -> Result<()> {
    static WARNINGS: Warnings = Warnings(Mutex::new(String::new()));
    log::set_logger(&WARNINGS).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let logged = |text| WARNINGS.0.lock().unwrap().matches(text).count();
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    let _worker = client.queue_consumer("t", &["emials"], Default::default())?;
    soon(async {
        while logged("topic \"emials\" does not exist") == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    Ok(())
}

#[derive(Debug)]
struct SendFailed(std::io::Error);

impl std::fmt::Display for SendFailed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("cannot send")
    }
}

impl std::error::Error for SendFailed {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.0)
    }
}

#[tokio::test]
async fn a_failed_job_is_found_and_replayed_once() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    let (admin, producer) = (client.admin(), client.producer(Default::default())?);
    let config = &[("queue.max.deliveries", "1"), ("dedup.window.ms", "1h")];
    admin.create_queue("t", "g", TopicOptions { partitions: 1, replicas: 0, config }).await?;
    producer.send(Message::new("t", "panic")).await?;
    producer.send(Message::new("t", "error").id("a").priority(2).header("h", "v")).await?;
    assert_eq!(admin.find_job("g", "t", 0, 1).await?.state, JobState::READY);

    let worker = client.queue_consumer("g", &["t"], Default::default())?;
    let working = worker.handle(|job| {
        assert!(job.offset != 0, "a panic outside the handler's future");
        async {
            Err::<(), Box<dyn std::error::Error>>(SendFailed(std::io::Error::other("disk")).into())
        }
    });
    let dead = client.consumer(&["t.dead"], Default::default()).await?;
    let failing = async {
        let letters = (dead.recv().await.unwrap()?, dead.recv().await.unwrap()?);
        worker.close().await;
        Ok(if letters.0.header("mq-id").is_some() { (0, 1) } else { (1, 0) })
    };
    let ((), (error, panic)) = soon(async { tokio::try_join!(working, failing) }).await?;
    let job = admin.find_job_by_id("g", "t", "a").await?;
    assert_eq!((job.state, job.stack.trim()), (JobState::DEAD, "Caused by: disk"));
    assert!(job.reason.ends_with("cannot send"), "{job:?}");

    assert!(admin.discard_dead_letter("t.dead", 0, panic).await?);
    assert!(!admin.replay_dead_letter("t.dead", 0, panic, false).await?);
    for (again, sent) in [(false, true), (false, false), (true, true)] {
        assert_eq!(admin.replay_dead_letter("t.dead", 0, error, again).await?, sent);
    }
    let missing = admin.replay_dead_letter("t.dead", 0, 2, false).await.unwrap_err();
    assert_eq!(missing.code(), Code::OFFSET_OUT_OF_RANGE);
    producer.send(Message::new("t", "last")).await?;
    let log = client.consumer(&["t"], Default::default()).await?;
    let mut seen = Vec::new();
    for _ in 0..5 {
        seen.push(soon(log.recv()).await.unwrap()?);
    }
    let values: Vec<_> = seen.iter().filter_map(|r| r.value.clone()).collect();
    assert_eq!(values, ["panic", "error", "error", "error", "last"]);
    for (name, value) in [("mq-group", "g"), ("mq-id", "a"), ("mq-priority", "2"), ("h", "v")] {
        assert_eq!(seen[2].header(name), Some(value.as_bytes()), "{name}");
    }

    admin.alter_topic("t", None, &[], &["dead.letter.topic"]).await?;
    let foreign = admin.replay_dead_letter("t.dead", 0, error, true).await.unwrap_err();
    assert!(foreign.to_string().contains("does not use"), "{foreign}");
    admin.alter_queue("g", &[("dead.letter.topic", "t.dead")], &[]).await?;
    assert!(admin.replay_dead_letter("t.dead", 0, error, true).await?);

    // A consumer group has offsets instead of a queue.
    admin.alter_topic("t", None, &[("dead.letter.topic", "t.dead")], &[]).await?;
    admin.delete_group("g").await?;
    let absent = admin.replay_dead_letter("t.dead", 0, error, true).await.unwrap_err();
    assert_eq!(absent.code(), Code::UNKNOWN_GROUP);
    admin.seek_group("g", "t", &[(0, 0)], false).await?;
    assert!(admin.describe_queue("g").await?.is_empty());
    assert!(admin.replay_dead_letter("t.dead", 0, error, true).await?);
    Ok(())
}

#[tokio::test]
async fn an_idle_producer_sees_new_partitions_before_it_sends() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let options = ConnectOptions { metadata_age: Duration::from_millis(500), ..Default::default() };
    let client = Client::connect_with(broker.address(), options).await?;
    client.admin().create_topic("t", TopicOptions { partitions: 1, ..Default::default() }).await?;
    let producer = client.producer(Default::default())?;
    producer.send(Message::new("t", "job").key("a")).await?;
    client.admin().alter_topic("t", Some(8), &[], &[]).await?;
    tokio::time::sleep(Duration::from_millis(1010)).await; // the producer is idle
    assert_ne!(producer.send(Message::new("t", "job").key("a")).await?.partition, 0);
    Ok(())
}

/// The job may have caused the error that closes the worker and exits the process.
#[tokio::test]
async fn close_counts_the_attempt_of_a_received_job() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("poison", Default::default()).await?;
    client.producer(Default::default())?.typed("poison", Json).send(&1).await?;
    let mut kept = Vec::new(); // dropping a job after the close would release it
    for attempt in [1, 2] {
        let worker = client.queue_consumer("poison", &["poison"], Default::default())?;
        let job = soon(worker.recv()).await.unwrap()?;
        assert_eq!(job.attempt(), attempt);
        kept.push(job);
        worker.close_within(Duration::ZERO).await;
    }
    Ok(())
}
