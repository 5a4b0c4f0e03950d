//! What the conformance kit does not reach: the examples, dropping, streams and hooks.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use futures_core::Stream;
use pulsemq::testing::{Broker, Recorder};
use pulsemq::*;
use tokio::sync::mpsc;

/// Starts an example, which `cargo test` has built.
fn start_example(broker: &Broker, name: &str) -> Child {
    let this_test = std::env::current_exe().unwrap();
    let mut candidates = this_test.ancestors().map(|dir| dir.join("examples").join(name));
    let program = candidates.find(|path| path.is_file()).expect("cargo test builds the examples");
    Command::new(program).arg(broker.address()).stdout(Stdio::piped()).spawn().unwrap()
}

fn example(broker: &Broker, name: &str) -> Vec<String> {
    let output = start_example(broker, name).wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout.lines().map_while(Result::ok).collect()
}

const TOPIC: TopicOptions =
    TopicOptions { partitions: 1, replicas: 0, config: &[("queue.backoff.ms", "1")] };

async fn next<S: Stream + Unpin>(stream: &mut S) -> S::Item {
    let item = std::future::poll_fn(|cx| Pin::new(&mut *stream).poll_next(cx));
    tokio::time::timeout(std::time::Duration::from_secs(60), item).await.unwrap().unwrap()
}

#[test]
fn examples_run() {
    let broker = Broker::start(&[]).unwrap();
    assert!(include_str!("../../README.md").contains(include_str!("../examples/hello.rs")));
    assert_eq!(example(&broker, "hello"), ["Some(b\"two chairs\")"]);
    let story = [
        "billed anna for two chairs",
        "billed bert for a table",
        "mailed anna in attempt 2",
        "replayed the email to bert",
        "mailed bert in attempt 1",
    ];
    assert_eq!(example(&broker, "shop"), story);
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Email {
    to: String,
}

async fn work(client: &Client) -> pulsemq::Result<()> {
    client.admin().create_queue("emails", "emails", Default::default()).await?;
    let emails = client.producer(Default::default())?.typed("emails", Json);
    emails.send(&Email { to: "anna".into() }).await?;

    let worker = client.queue_consumer("emails", &["emails"], Default::default())?;
    while let Some(job) = worker.recv().await.transpose()? {
        let outcome = match async { send_email(job.decode(&Json)?).await }.await {
            Ok(()) => job.ack(),
            Err(e) => job.nack(std::time::Duration::ZERO, &e.to_string()),
        };
        if let Err(e) = outcome.await {
            eprintln!("the job may run again: {e}");
        }
    }
    Ok(())
}

async fn send_email(email: Email) -> Result<(), PayloadError> {
    assert_eq!(email.to, "anna");
    Err("the mail server is down".into())
}

#[tokio::test]
async fn the_readme_worker_retries_and_dead_letters() -> Result<()> {
    let shown = include_str!("../../README.md").split("```rust\n").nth(7).unwrap();
    assert!(include_str!("client.rs").contains(shown.split("```").next().unwrap()));
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("emails.dead", TOPIC).await?;
    let config = &[("dead.letter.topic", "emails.dead")];
    client.admin().create_topic("emails", pulsemq::TopicOptions { config, ..TOPIC }).await?;
    let mut dead = client.consumer(&["emails.dead"], Default::default()).await?;
    let watch = async {
        let failed = next(&mut dead).await;
        client.close().await?;
        failed
    };
    let (worked, failed) = tokio::join!(work(&client), watch);
    assert!(failed?.headers.contains(&("mq-attempts".into(), Some("10".into()))));
    worked
}

async fn deliver(job: Arc<QueueMessage>) -> Result<(), JobError> {
    let email: Email = job.decode(&Json)?;
    if email.to.is_empty() {
        return Err(JobError::Reject("the address is missing".into()));
    }
    tokio::select! {
        sent = send_email(email) => Ok(sent?),
        () = job.lost() => Err("the lease was lost".into()),
    }
}

#[tokio::test]
async fn the_readme_handler_rejects_an_email_without_an_address() -> Result<()> {
    let shown = include_str!("../../README.md").split("```rust\n").nth(6).unwrap();
    assert!(include_str!("client.rs").contains(shown.split("```").next().unwrap()));
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_queue("emails", "emails", TOPIC).await?;
    client.producer(Default::default())?.send(Message::new("emails", r#"{"to":""}"#)).await?;
    let worker = client.queue_consumer("emails", &["emails"], Default::default())?;
    tokio::spawn(async move { worker.handle_jobs(deliver).await });
    let mut dead = client.consumer(&["emails.dead"], Default::default()).await?;
    assert_eq!(next(&mut dead).await?.header("mq-attempts"), Some(&b"1"[..]));
    Ok(())
}

#[tokio::test]
async fn dropping_loses_nothing() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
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

#[tokio::test]
async fn the_readme_worker_stops_on_sigterm() -> Result<()> {
    assert!(include_str!("../../README.md").contains(include_str!("../examples/worker.rs")));
    let broker = Broker::start(&[]).unwrap();
    let mut worker = start_example(&broker, "worker");
    let first = BufReader::new(worker.stdout.take().unwrap()).lines().next();
    Command::new("sh").args(["-c", &format!("kill {}", worker.id())]).status().unwrap();
    assert!(worker.wait().unwrap().success());
    assert_eq!(first.unwrap().unwrap(), "sent to anna");
    let partitions =
        Client::connect(broker.address()).await?.admin().describe_queue("emails").await?;
    assert_eq!(partitions.values().map(|p| p.low_offset).sum::<i64>(), 1);
    Ok(())
}

#[test]
fn the_readme_group_handler_stops_on_sigterm() {
    assert!(include_str!("../../README.md").contains(include_str!("../examples/group.rs")));
    let broker = Broker::start(&[]).unwrap();
    let mut group = start_example(&broker, "group");
    let first = BufReader::new(group.stdout.take().unwrap()).lines().next();
    Command::new("sh").args(["-c", &format!("kill {}", group.id())]).status().unwrap();
    assert!(group.wait().unwrap().success());
    assert_eq!(first.unwrap().unwrap(), "billed Some(b\"a table\")");
}

#[tokio::test]
async fn an_aborted_transaction_in_a_group_handler_is_redelivered() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("t", TOPIC).await?;
    for value in ["first", "second"] {
        client.producer(Default::default())?.send(Message::new("t", value)).await?;
    }
    let group = Arc::new(client.group_consumer("g", &["t"], Default::default())?);
    let mut offsets = Vec::new();
    let handler = |record: Record| {
        offsets.push(record.offset);
        let (client, group, abort) = (client.clone(), group.clone(), offsets.len() == 1);
        async move {
            let work = async |tx: &mut Transaction| {
                tx.ack_record(&group, &record)?;
                if abort { Err(ErrorKind::Invalid.because("abort")) } else { Ok(()) }
            };
            assert_eq!(client.transact(work).await.is_err(), abort);
            if record.offset == 1 { Err("the end") } else { Ok(()) }
        }
    };
    assert!(group.handle(handler).await.unwrap_err().to_string().ends_with("the end"));
    assert_eq!(offsets, [0, 0, 1]);
    Ok(())
}

#[tokio::test]
async fn a_transaction_waits_for_the_sends_of_earlier_handler_calls() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("t", TOPIC).await?;
    client.admin().create_topic("out", TOPIC).await?;
    let producer = client.producer(Default::default())?;
    for value in ["sends", "transacts"] {
        producer.submit(Message::new("t", value)).await?;
    }
    let group = Arc::new(client.group_consumer("g", &["t"], Default::default())?);
    let handler = |record: Record| {
        let (client, group, producer) = (client.clone(), group.clone(), producer.clone());
        async move {
            if record.offset == 0 {
                return producer.submit(Message::new("out", "v")).await.map(drop);
            }
            client.transact(async |tx| tx.ack_record(&group, &record)).await?;
            Err(ErrorKind::Invalid.because("the end"))
        }
    };
    assert!(group.handle(handler).await.unwrap_err().to_string().ends_with("the end"));
    broker.wait_until_idle("g").await.expect("both messages must be committed");
    Ok(())
}

#[tokio::test]
async fn a_transaction_aborts_if_an_earlier_delivery_was_dropped() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("t", TOPIC).await?;
    for value in ["dropped", "acked"] {
        client.producer(Default::default())?.send(Message::new("t", value)).await?;
    }
    let mut group = client.group_consumer("g", &["t"], Default::default())?;
    let (first, second) = (next(&mut group).await?, next(&mut group).await?);
    let aborted = client.transact(async |tx| tx.ack_record(&group, &second).map(|()| drop(first)));
    assert_eq!(aborted.await.unwrap_err().reason().unwrap().kind(), ErrorKind::Unfinished);
    assert_eq!(next(&mut group).await.unwrap_err().kind(), ErrorKind::Unfinished);
    assert_eq!(next(&mut group).await?.offset, 0);
    Ok(())
}

#[tokio::test]
async fn a_queue_group_can_be_reset_only_in_its_own_topics() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let admin = Client::connect(broker.address()).await?.admin();
    admin.create_queue("t", "q", TOPIC).await?;
    admin.create_topic("other", TOPIC).await?;
    admin.seek_group("q", "t", &[(0, 0)], false).await?;
    let e = admin.seek_group("q", "other", &[(0, 0)], false).await.unwrap_err();
    assert!(e.code() == Code::INVALID_REQUEST && e.to_string().contains("create_queue"), "{e}");
    Ok(())
}

#[tokio::test]
async fn canceling_handle_counts_no_attempt() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("t", TOPIC).await?;
    client.producer(Default::default())?.send(Message::new("t", "long")).await?;
    let mut queue = client.queue_consumer("q", &["t"], Default::default())?;
    let (started, mut starts) = mpsc::unbounded_channel();
    let hang = |_| {
        _ = started.send(());
        std::future::pending::<Result<()>>()
    };
    tokio::select! { ended = queue.handle(hang) => ended?, _ = starts.recv() => {} }
    assert_eq!(next(&mut queue).await?.attempt(), 1);
    Ok(())
}

#[tokio::test]
async fn the_recorder_keeps_typed_messages() -> Result<()> {
    let sent = Recorder::default();
    sent.typed("orders", Json).send_with(&[1, 2], Message::default().id("order-7")).await?;
    let record = &sent.records()[0];
    assert_eq!(record.decode::<Vec<u8>>(&Json)?, [1, 2]);
    assert_eq!(record.header("mq-id"), Some(&b"order-7"[..]));
    assert_eq!(record.decode::<String>(&Json).unwrap_err().kind(), ErrorKind::Undecodable);
    Ok(())
}

#[tokio::test]
async fn the_id_header_is_rejected_but_a_consumed_message_can_be_forwarded() -> Result<()> {
    let sent = Recorder::default();
    let e = sent.send(Message::new("t", "v").header("mq-id", "a")).await.unwrap_err();
    assert!(e.kind() == ErrorKind::Invalid && e.to_string().contains("Message::id"), "{e}");
    sent.send(Message::new("t", "v").header("mine", "1").id("a")).await?;
    sent.send(Message::from(&sent.records()[0])).await?;
    assert_eq!(sent.records()[1].headers, [("mine".into(), Some("1".into()))]);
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
    let (broker, (sender, mut seen)) = (Broker::start(&[]).unwrap(), mpsc::unbounded_channel());
    let options =
        ConnectOptions { interceptors: vec![Arc::new(Tracing(sender))], ..Default::default() };
    let client = Client::connect_with(broker.address(), options).await?;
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

    let (broker, (sender, mut ended)) = (Broker::start(&[]).unwrap(), mpsc::unbounded_channel());
    let patience = std::time::Duration::from_secs(60);
    let mut span = async || tokio::time::timeout(patience, ended.recv()).await.unwrap().unwrap();
    let provider = SdkTracerProvider::builder().with_simple_exporter(Exporter(sender)).build();
    let tracing = otel::Tracing::new(provider.tracer("pulsemq"), TraceContextPropagator::new());
    let options = ConnectOptions { interceptors: vec![Arc::new(tracing)], ..Default::default() };
    let client = Client::connect_with(broker.address(), options).await?;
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

    // A handler's request and its reply stay in the job's trace.
    client.admin().create_topic("requests", TOPIC).await?;
    client.admin().create_topic("replies", TOPIC).await?;
    let requester = Arc::new(client.requester("replies").await?);
    let worker = client.queue_consumer("workers", &["t"], Default::default())?;
    let responder = client.queue_consumer("responders", &["requests"], Default::default())?;
    let handling = worker.handle(|_| {
        let requester = requester.clone();
        async move {
            requester.request(Message::new("requests", "v"), patience).await.unwrap();
            Err("no template")
        }
    });
    let checking = async {
        let request = responder.recv().await.unwrap()?;
        producer.respond(request, &["replies"], async |_| Ok::<_, Error>("v")).await?;
        let mut missing = vec!["send requests", "process requests", "send replies", "process t"];
        while !missing.is_empty() {
            let ended = span().await;
            assert_eq!(ended.span_context.trace_id(), trace, "{}", ended.name);
            assert_eq!(ended.status != Status::Unset, ended.name == "process t");
            missing.retain(|name| *name != ended.name);
        }
        Ok::<_, Error>(())
    };
    tokio::select! {
        ended = handling => panic!("the worker ended: {ended:?}"),
        checked = checking => checked?,
    }
    Ok(())
}

/// The runtime has one thread, so the sends would hang if the callback ran on it.
#[tokio::test]
async fn blocked_rebalance_callback_stops_nothing_else() {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await.unwrap();
    client.admin().create_topic("t", TOPIC).await.unwrap();
    let (entered, mut calls) = mpsc::unbounded_channel();
    let (release, released) = std::sync::mpsc::channel::<()>();
    let released = std::sync::Mutex::new(released);
    let on_rebalance: OnRebalance = Arc::new(move |what, _, reader| {
        entered.send(what).unwrap();
        let waited = released.lock().unwrap().recv_timeout(std::time::Duration::from_secs(60));
        if waited.is_ok() {
            reader.seek("t", 0, 1).unwrap();
        }
    });
    let options = GroupOptions { on_rebalance: Some(on_rebalance), ..Default::default() };
    let mut group = client.group_consumer("g", &["t"], options).unwrap();
    assert_eq!(calls.recv().await, Some(Rebalance::Assigned));

    let producer = client.producer(Default::default()).unwrap();
    for value in ["skipped", "read"] {
        producer.send(Message::new("t", value)).await.unwrap();
    }
    release.send(()).unwrap();
    assert_eq!(next(&mut group).await.unwrap().offset, 1);

    // Closing gives up on a callback that is still blocked at the deadline.
    group.close_within(std::time::Duration::ZERO).await;
    assert_eq!(calls.recv().await, Some(Rebalance::Revoked));
    let left =
        async { while !client.admin().describe_group("g").await.unwrap().members.is_empty() {} };
    tokio::time::timeout(std::time::Duration::from_secs(10), left).await.unwrap();
    drop(release);
}

async fn bill(client: Client, job: Arc<QueueMessage>) -> pulsemq::Result<()> {
    client
        .transact(async |tx| {
            tx.ack(&job)?;
            tx.send(Message::new("invoices", "two chairs")).await
        })
        .await
}

#[tokio::test]
async fn dropping_a_transaction_aborts_it_and_retries_its_job() -> Result<()> {
    let shown = include_str!("../../README.md").split("```rust\n").nth(8).unwrap();
    assert!(include_str!("client.rs").contains(shown.split("```").next().unwrap()));
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("orders", TOPIC).await?;
    client.admin().create_topic("invoices", TOPIC).await?;
    client.producer(Default::default())?.send(Message::new("orders", "one")).await?;
    let mut worker = client.queue_consumer("billing", &["orders"], Default::default())?;
    let job = next(&mut worker).await?;

    // The timeout is longer than `next` waits, so only the drop can unblock the consumer.
    let options = TransactionOptions { timeout: Some(std::time::Duration::from_secs(120)) };
    let (written, when_written) = tokio::sync::oneshot::channel();
    let transaction = client.transact_with(options, async move |tx| {
        tx.ack(&job)?;
        drop(job);
        for _ in 0..2 {
            tx.send(Message::new("invoices", &vec![0; 200_000])).await?;
        }
        written.send(()).unwrap();
        std::future::pending::<Result<()>>().await
    });
    tokio::select! {
        result = transaction => panic!("the transaction ended: {result:?}"),
        _ = when_written => {}
    }

    let job = next(&mut worker).await?;
    assert_eq!(job.attempt(), 2);
    tokio::spawn(bill(client.clone(), job.into())).await.unwrap()?;
    let mut invoices = client.consumer(&["invoices"], Default::default()).await?;
    assert_eq!(next(&mut invoices).await?.value.unwrap(), "two chairs");
    Ok(())
}

#[tokio::test]
async fn handler_that_ignores_an_abort_has_its_job_retried() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("orders", TOPIC).await?;
    client.admin().create_topic("invoices", TOPIC).await?;
    client.producer(Default::default())?.send(Message::new("orders", "one")).await?;
    let worker = client.queue_consumer("billing", &["orders"], Default::default())?;

    let (handled, mut jobs) = mpsc::unbounded_channel();
    let handler = |job: Arc<QueueMessage>| {
        let (client, handled) = (client.clone(), handled.clone());
        async move {
            if job.attempt() == 1 {
                let aborted = client.transact(async |tx| {
                    tx.ack(&job)?;
                    tx.send(Message::new("nowhere", "lost")).await
                });
                assert!(aborted.await.is_err());
            } else {
                bill(client, job.clone()).await?;
            }
            handled.send(job).unwrap();
            Ok::<_, Error>(())
        }
    };
    let check = async {
        let (first, second) = (jobs.recv().await.unwrap(), jobs.recv().await.unwrap());
        assert_eq!((first.attempt(), second.attempt()), (1, 2));
        let late = client.transact(async |tx| tx.ack(&first)).await.unwrap_err();
        assert!(late.to_string().contains("already returned"), "{late}");
        let mut invoices = client.consumer(&["invoices"], Default::default()).await?;
        assert_eq!(next(&mut invoices).await?.value.unwrap(), "two chairs");
        Ok(())
    };
    tokio::select! {
        ended = worker.handle_jobs(handler) => panic!("the worker stopped: {ended:?}"),
        checked = tokio::time::timeout(std::time::Duration::from_secs(60), check) => checked.unwrap(),
    }
}

#[tokio::test]
async fn a_nack_aborts_the_transaction_of_its_job_but_a_drop_does_not() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    client.admin().create_topic("orders", TOPIC).await?;
    client.admin().create_topic("invoices", TOPIC).await?;
    client.producer(Default::default())?.send(Message::new("orders", "one")).await?;
    let mut worker = client.queue_consumer("billing", &["orders"], Default::default())?;
    for (how, attempt) in [("nack", 1), ("release", 2), ("drop", 2)] {
        let job = next(&mut worker).await?;
        assert_eq!(job.attempt(), attempt);
        let transaction = client.transact(async |tx| {
            tx.ack(&job)?;
            match how {
                "nack" => job.nack(Default::default(), "").await?,
                "release" => job.release().await?,
                _ => drop(job),
            }
            tx.send(Message::new("invoices", how)).await
        });
        let cause = transaction.await.err().map(|e| e.reason().map(Error::code));
        assert_eq!(cause, (how != "drop").then_some(Some(Code::INVALID_TRANSACTION_STATE)));
    }
    let mut invoices = client.consumer(&["invoices"], Default::default()).await?;
    assert_eq!(next(&mut invoices).await?.value.unwrap(), "drop");
    Ok(())
}

/// Counts the warnings of storage errors.
struct StorageWarnings(AtomicUsize);

impl log::Log for StorageWarnings {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        let warning = record.args().to_string().ends_with("retrying topic \"tiered\" partition 0");
        self.0.fetch_add(warning.into(), SeqCst);
    }

    fn flush(&self) {}
}

fn first_object(path: &Path) -> Option<PathBuf> {
    if path.parent()?.ends_with("data") {
        return Some(path.into());
    }
    path.read_dir().ok()?.flatten().filter_map(|entry| first_object(&entry.path())).min()
}

#[tokio::test]
async fn a_missing_object_is_logged_and_not_skipped() -> Result<()> {
    tokio::time::timeout(std::time::Duration::from_secs(300), read_missing_object()).await.unwrap()
}

async fn read_missing_object() -> Result<()> {
    static WARNINGS: StorageWarnings = StorageWarnings(AtomicUsize::new(0));
    log::set_logger(&WARNINGS).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let bucket = std::env::temp_dir().join(format!("pulsemq-bucket-{}", std::process::id()));
    std::fs::create_dir(&bucket).unwrap();
    let url = format!("remote.url={}", bucket.display());
    let broker = Broker::start(&[&url, "storage.retention-interval=100ms"]).unwrap();
    let client = Client::connect(broker.address()).await?;
    let config = &[("remote.storage.enable", "true"), ("local.retention.bytes", "0")];
    client.admin().create_topic("tiered", TopicOptions { config, ..TOPIC }).await?;
    let (producer, value) = (client.producer(Default::default())?, "x".repeat(900_000));
    for _ in 0..20 {
        producer.send(Message::new("tiered", &value)).await?; // fills an object
    }
    let pause = || tokio::time::sleep(std::time::Duration::from_millis(50));
    while first_object(&bucket).is_none() {
        pause().await;
    }
    let (object, hidden) = (first_object(&bucket).unwrap(), bucket.join("hidden"));
    std::fs::rename(&object, &hidden).unwrap();

    // Each client warns once. Reads succeed until the broker has deleted its local copy.
    let other = Client::connect(broker.address()).await?;
    let stream = async {
        while WARNINGS.0.load(SeqCst) < 2 {
            let mut consumer = client.consumer(&["tiered"], Default::default()).await?;
            assert_eq!(next(&mut consumer).await?.offset, 0);
        }
        Ok(())
    };
    let queue = async {
        for group in (0..).take_while(|_| WARNINGS.0.load(SeqCst) < 2) {
            let mut queue =
                other.queue_consumer(&format!("q{group}"), &["tiered"], Default::default())?;
            assert_eq!(next(&mut queue).await?.offset, 0);
        }
        Ok(())
    };
    let restore = async {
        while WARNINGS.0.load(SeqCst) < 2 {
            pause().await;
        }
        std::fs::rename(&hidden, &object).unwrap();
        Ok::<_, Error>(())
    };
    tokio::try_join!(stream, queue, restore)?;
    assert_eq!(WARNINGS.0.load(SeqCst), 2);
    drop(broker);
    std::fs::remove_dir_all(bucket).unwrap();
    Ok(())
}
