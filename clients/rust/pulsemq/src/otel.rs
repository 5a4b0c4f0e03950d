//! OpenTelemetry support. Enable the `otel` feature and add [`Tracing`] to the client's
//! `interceptors`. It uses `opentelemetry` 0.33.

use std::any::Any;

use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry::trace::{SpanKind, SpanRef, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue};

use crate::{HandlerScope, Header, Interceptor, OnResult, Record};

/// An interceptor that records a span for each sent, received or handled message. It propagates
/// the trace context in message headers.
#[derive(Debug)]
pub struct Tracing<T> {
    tracer: T,
    propagator: Box<dyn TextMapPropagator + Send + Sync>,
}

impl<T: Tracer<Span: Send + Sync + 'static>> Tracing<T> {
    /// Creates the interceptor. Pass the `TraceContextPropagator` from `opentelemetry_sdk` to write
    /// `traceparent` like the other SDKs. The global propagator is not used, because it does
    /// nothing unless it is configured.
    pub fn new(tracer: T, propagator: impl TextMapPropagator + Send + Sync + 'static) -> Self {
        Self { tracer, propagator: Box::new(propagator) }
    }

    /// Returns the trace context that a message was sent in, for use as the parent of your own
    /// spans.
    pub fn context_of(&self, record: &Record) -> Context {
        self.propagator.extract_with_context(&Context::new(), &Carrier(&record.headers[..]))
    }

    fn start(&self, name: &'static str, topic: &str, kind: SpanKind, parent: &Context) -> Context {
        let builder = self.tracer.span_builder(format!("{name} {topic}")).with_attributes([
            KeyValue::new("messaging.system", "pulsemq"),
            KeyValue::new("messaging.operation.name", name),
            KeyValue::new("messaging.operation.type", name),
            KeyValue::new("messaging.destination.name", topic.to_owned()),
        ]);
        parent.with_span(builder.with_kind(kind).start_with_context(&self.tracer, parent))
    }
}

impl<T: Tracer<Span: Send + Sync + 'static> + Send + Sync> Interceptor for Tracing<T> {
    fn on_send(&self, topic: &str, headers: &mut Vec<Header>) -> Option<OnResult> {
        let context = self.start("send", topic, SpanKind::Producer, &Context::current());
        self.propagator.inject_context(&context, &mut Carrier(headers));
        Some(Box::new(move |result| {
            let span = context.span();
            match result {
                Ok(stored) if stored.scheduled => {}
                Ok(stored) => set_place(&span, stored.partition, stored.offset),
                Err(error) => {
                    let refusal = error.code().info().filter(|_| error.code() != crate::Code::NONE);
                    let name = refusal.map_or("_OTHER", |(name, ..)| name);
                    span.set_attribute(KeyValue::new("error.type", name));
                    span.set_status(Status::error(error.to_string()));
                }
            }
            span.end();
        }))
    }

    fn on_receive(&self, record: &Record, group: Option<&str>) {
        let sent = self.context_of(record);
        let context = self.start("receive", &record.topic, SpanKind::Consumer, &sent);
        let span = context.span();
        set_place(&span, record.partition, Some(record.offset));
        if let Some(group) = group {
            span.set_attribute(KeyValue::new("messaging.consumer.group.name", group.to_owned()));
        }
        span.end();
    }

    fn on_process(&self, record: &Record, group: &str) -> Option<Box<dyn HandlerScope>> {
        let sent = self.context_of(record);
        let context = self.start("process", &record.topic, SpanKind::Consumer, &sent);
        let span = context.span();
        set_place(&span, record.partition, Some(record.offset));
        span.set_attribute(KeyValue::new("messaging.consumer.group.name", group.to_owned()));
        Some(Box::new(Processing(context)))
    }
}

/// The context of a running handler.
struct Processing(Context);

impl HandlerScope for Processing {
    fn enter(&self) -> Box<dyn Any> {
        Box::new(self.0.clone().attach())
    }

    fn fail(&self) {
        self.0.span().set_attribute(KeyValue::new("error.type", "_OTHER"));
        self.0.span().set_status(Status::error(""));
    }
}

impl Drop for Processing {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.fail();
        }
        self.0.span().end();
    }
}

fn set_place(span: &SpanRef<'_>, partition: u32, offset: Option<i64>) {
    span.set_attribute(KeyValue::new("messaging.destination.partition.id", partition.to_string()));
    span.set_attributes(offset.map(|offset| KeyValue::new("messaging.pulsemq.offset", offset)));
}

/// A record's headers, for propagators.
struct Carrier<H>(H);

impl Injector for Carrier<&mut Vec<Header>> {
    fn set(&mut self, key: &str, value: String) {
        // A record that is sent on has the headers of its first sender.
        self.0.retain(|(name, _)| name != key);
        if !value.is_empty() {
            self.0.push((key.into(), Some(value.into())));
        }
    }
}

impl Extractor for Carrier<&[Header]> {
    fn get(&self, key: &str) -> Option<&str> {
        let (_, value) = self.0.iter().rfind(|(name, _)| name == key)?;
        std::str::from_utf8(value.as_ref()?).ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.iter().map(|(name, _)| name.as_str()).collect()
    }
}
