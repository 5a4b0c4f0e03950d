//! Spans for the `tracing` crate.

use std::fmt::Debug;
use std::sync::Mutex;
use std::thread::{ThreadId, current};

use pulsemq::Message;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::{Outcome, PATIENCE, start};

static LOG: Mutex<String> = Mutex::new(String::new());

/// Writes down what happens on one thread, because other tests run in the same process.
#[derive(Clone)]
struct Log(ThreadId);

fn write(word: &str) {
    *LOG.lock().unwrap() += &format!("{word} ");
}

impl Visit for Log {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        write(&format!("{field}={value:?}"));
    }
}

impl Subscriber for Log {
    fn register_callsite(&self, _: &Metadata<'_>) -> tracing::subscriber::Interest {
        tracing::subscriber::Interest::sometimes()
    }

    fn enabled(&self, _: &Metadata<'_>) -> bool {
        current().id() == self.0
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        write(span.metadata().name());
        span.record(&mut self.clone());
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, values: &Record<'_>) {
        values.record(&mut self.clone());
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {}

    fn enter(&self, _: &Id) {
        write("(");
    }

    fn exit(&self, _: &Id) {
        write(")");
    }
}

#[tokio::test]
async fn sends_and_handlers_have_spans() -> Outcome {
    tracing::subscriber::set_global_default(Log(current().id()))?;
    let (broker, client) = start(1).await?;
    client.producer(Default::default())?.send(Message::new("t", "v")).await?;
    let worker = client.queue_consumer("t", &["t"], Default::default())?;
    let handler = async |_| {
        write("handler");
        Err("no template")
    };
    tokio::spawn(async move { worker.handle(handler).await });
    broker.wait_until_idle_within("t", PATIENCE).await?;
    let place = r#"topic="t" partition=0 offset=0"#;
    let expected =
        format!(r#"send {place} process {place} group="t" ( ) ( handler ) failed=true "#);
    assert_eq!(*LOG.lock().unwrap(), expected);
    Ok(())
}
