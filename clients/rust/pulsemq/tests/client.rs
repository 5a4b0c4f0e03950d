//! What the conformance kit does not reach: the examples, dropping, streams and hooks.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use futures_core::Stream;
use pulsemq::*;
use tokio::sync::mpsc;

const SMALL: &str = "--listen=127.0.0.1:0 --admin=127.0.0.1:0 --set=kafka.port=off
    --set=broker.shards=1 --set=broker.reactors=1 --set=broker.pin-threads=false
    --set=memory.limit=256MiB --set=storage.journal-size=16MiB
    --set=storage.journal-file-size=4MiB";

struct Broker {
    process: Child,
    folder: PathBuf,
    address: String,
}

impl Broker {
    fn start(name: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("pulsemq-{name}-{}", std::process::id()));
        let program = std::env::var("PULSEMQ_BIN").expect("PULSEMQ_BIN names the broker's program");
        let mut command = Command::new(program);
        command.env_clear().args(SMALL.split_whitespace()).arg("--data-dir").arg(&folder);
        let mut process = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        let ready = log.find(|line| line.contains("\"ready\"")).expect("the broker starts");
        std::thread::spawn(|| log.count());
        let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
        Self { process, folder, address: ready["address"].as_str().unwrap().into() }
    }

    /// Runs an example, which `cargo test` has built.
    fn example(&self, name: &str) -> Vec<String> {
        let program = std::env::current_exe().unwrap().with_file_name("../examples").join(name);
        let output = Command::new(program).arg(&self.address).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        output.stdout.lines().map_while(Result::ok).collect()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        _ = (self.process.kill(), self.process.wait(), std::fs::remove_dir_all(&self.folder));
    }
}

const TOPIC: TopicOptions =
    TopicOptions { partitions: 1, replicas: 0, config: &[("queue.backoff.ms", "1")] };

async fn next<S: Stream + Unpin>(stream: &mut S) -> S::Item {
    let item = std::future::poll_fn(|cx| Pin::new(&mut *stream).poll_next(cx));
    tokio::time::timeout(std::time::Duration::from_secs(60), item).await.unwrap().unwrap()
}

#[test]
fn examples_run() {
    let broker = Broker::start("examples");
    assert!(include_str!("../../README.md").contains(include_str!("../examples/hello.rs")));
    assert_eq!(broker.example("hello"), ["Some(b\"two chairs\")"]);
    let story = [
        "billed anna for two chairs",
        "billed bert for a table",
        "mailed anna in attempt 2",
        "replayed the email to bert",
        "mailed bert in attempt 1",
    ];
    assert_eq!(broker.example("shop"), story);
}

async fn work(client: &Client) -> pulsemq::Result<()> {
    let worker = client.queue_consumer("senders", &["emails"], Default::default())?;
    while let Some(job) = worker.recv().await.transpose()? {
        let outcome = match send_email(&job).await {
            Ok(()) => job.ack(),
            Err(e) => job.nack(std::time::Duration::ZERO, &e.to_string()),
        };
        if let Err(e) = outcome.await {
            eprintln!("the job may run again: {e}");
        }
    }
    Ok(())
}

async fn send_email(_: &pulsemq::Record) -> std::io::Result<()> {
    Err(std::io::Error::other("the mail server is down"))
}

#[tokio::test]
async fn the_readme_worker_retries_and_dead_letters() -> Result<()> {
    let shown = include_str!("../../README.md").split("```rust\n").nth(2).unwrap();
    assert!(include_str!("client.rs").contains(shown.split("```").next().unwrap()));
    let broker = Broker::start("worker");
    let client = Client::connect(&broker.address).await?;
    client.admin().create_topic("emails.dead", TOPIC).await?;
    let config = &[("dead.letter.topic", "emails.dead")];
    client.admin().create_topic("emails", pulsemq::TopicOptions { config, ..TOPIC }).await?;
    client.producer(Default::default())?.send(Message::new("emails", "welcome")).await?;
    let mut dead = client.consumer(&["emails.dead"], Default::default()).await?;
    let watch = async {
        let failed = next(&mut dead).await;
        client.close().await;
        failed
    };
    let (worked, failed) = tokio::join!(work(&client), watch);
    assert!(failed?.headers.contains(&("mq-attempts".into(), Some("5".into()))));
    worked
}

#[tokio::test]
async fn dropping_loses_nothing() -> Result<()> {
    let broker = Broker::start("dropping");
    let client = Client::connect(&broker.address).await?;
    client.admin().create_topic("t", TOPIC).await?;
    client.producer(Default::default())?.submit(Message::new("t", "one")).await?;
    let mut queue = client.queue_consumer("q", &["t"], Default::default())?;
    assert_eq!(next(&mut queue).await?.attempt(), 1);
    assert_eq!(next(&mut queue).await?.attempt(), 2);
    for _ in 0..2 {
        let mut group = client.group_consumer("g", &["t"], Default::default())?;
        assert_eq!(next(&mut group).await?.offset, 0);
    }
    Ok(())
}

struct Tracing(mpsc::UnboundedSender<String>);

impl Interceptor for Tracing {
    fn on_send(&self, _: &str, headers: &mut Vec<Header>) -> Option<OnResult> {
        headers.push(("traceparent".into(), Some("00-1".into())));
        let seen = self.0.clone();
        Some(Box::new(move |stored| _ = seen.send(format!("{:?}", stored.unwrap().offset))))
    }

    fn on_receive(&self, record: &Record, group: Option<&str>) {
        _ = self.0.send(format!("{} {group:?}", record.headers[0].0));
    }
}

#[tokio::test]
async fn hooks_see_records_and_seek() -> Result<()> {
    let (broker, (sender, mut seen)) = (Broker::start("hooks"), mpsc::unbounded_channel());
    let options =
        ConnectOptions { interceptors: vec![Arc::new(Tracing(sender))], ..Default::default() };
    let client = Client::connect_with(&broker.address, options).await?;
    client.admin().create_topic("t", TOPIC).await?;
    for stored in ["Some(0)", "Some(1)"] {
        client.producer(Default::default())?.send(Message::new("t", "v")).await?;
        assert_eq!(seen.recv().await.unwrap(), stored);
    }
    let skip: OnRebalance = Arc::new(|_, _, reader| _ = reader.seek("t", 0, 1));
    let options = GroupOptions { on_rebalance: Some(skip), ..Default::default() };
    assert_eq!(next(&mut client.group_consumer("g", &["t"], options)?).await?.offset, 1);
    assert_eq!(seen.recv().await.unwrap(), "traceparent Some(\"g\")");
    Ok(())
}

#[cfg(feature = "otel")]
#[tokio::test]
async fn one_trace_goes_through_send_to_receive() -> Result<()> {
    use opentelemetry::trace::{
        FutureExt, SpanKind, Status, TraceContextExt, Tracer, TracerProvider,
    };
    use opentelemetry_sdk::propagation::TraceContextPropagator;
    use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};

    #[derive(Debug)]
    struct Exporter(mpsc::UnboundedSender<SpanData>);
    impl SpanExporter for Exporter {
        async fn export(&self, spans: Vec<SpanData>) -> opentelemetry_sdk::error::OTelSdkResult {
            spans.into_iter().for_each(|span| _ = self.0.send(span));
            Ok(())
        }
    }
    let attributes = |span: &SpanData| -> Vec<String> {
        span.attributes.iter().map(|a| format!("{}={}", a.key, a.value)).collect()
    };

    let (broker, (sender, mut ended)) = (Broker::start("otel"), mpsc::unbounded_channel());
    let patience = std::time::Duration::from_secs(60);
    let mut span = async || tokio::time::timeout(patience, ended.recv()).await.unwrap().unwrap();
    let provider = SdkTracerProvider::builder().with_simple_exporter(Exporter(sender)).build();
    let tracing = otel::Tracing::new(provider.tracer("pulsemq"), TraceContextPropagator::new());
    let options = ConnectOptions { interceptors: vec![Arc::new(tracing)], ..Default::default() };
    let client = Client::connect_with(&broker.address, options).await?;
    client.admin().create_topic("t", TOPIC).await?;
    let producer = client.producer(Default::default())?;

    let request = opentelemetry::Context::new().with_span(provider.tracer("shop").start("request"));
    let message = Message::new("t", "v").header("traceparent", "old");
    producer.send(message).with_context(request.clone()).await?;
    let sent = span().await;
    assert_eq!((&*sent.name, &sent.span_kind), ("send t", &SpanKind::Producer));
    assert_eq!(attributes(&sent).last().unwrap(), "messaging.pulsemq.offset=0");

    let record = next(&mut client.group_consumer("g", &["t"], Default::default())?).await?;
    let (trace, id) = (request.span().span_context().trace_id(), sent.span_context.span_id());
    let traceparent = format!("00-{trace}-{id}-01");
    assert_eq!(record.headers, [("traceparent".into(), Some(traceparent.into()))]);
    let received = span().await;
    assert_eq!((&*received.name, received.parent_span_id), ("receive t", id));
    let wanted = [
        "messaging.system=pulsemq",
        "messaging.operation.name=receive",
        "messaging.operation.type=receive",
        "messaging.destination.name=t",
        "messaging.destination.partition.id=0",
        "messaging.pulsemq.offset=0",
        "messaging.consumer.group.name=g",
    ];
    assert_eq!(attributes(&received), wanted);

    producer.send(Message { partition: Some(7), ..Message::new("t", "v") }).await.unwrap_err();
    let failed = span().await;
    assert!(matches!(failed.status, Status::Error { .. }));
    assert_eq!(attributes(&failed).last().unwrap(), "error.type=INVALID_PARTITION");
    Ok(())
}
