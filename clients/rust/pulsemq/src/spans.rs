//! Spans for the `tracing` crate.

use std::any::Any;

use tracing::field::{Empty, display};
use tracing::{Span, debug_span, info_span};

use crate::{HandlerScope, Header, Interceptor, OnResult, Record};

/// The interceptor that every client has if the `tracing` feature is enabled.
pub struct Spans;

impl Interceptor for Spans {
    fn on_send(&self, topic: &str, _: &mut Vec<Header>) -> Option<OnResult> {
        let span = debug_span!(
            target: "pulsemq", "send", topic, partition = Empty, offset = Empty, error = Empty
        );
        if span.is_disabled() {
            return None;
        }
        Some(Box::new(move |result| match result {
            Ok(stored) if stored.scheduled => {}
            Ok(stored) => {
                _ = span.record("partition", stored.partition).record("offset", stored.offset)
            }
            Err(e) => _ = span.record("error", display(e)),
        }))
    }

    fn on_process(&self, record: &Record, group: &str) -> Option<Box<dyn HandlerScope>> {
        let (topic, Record { partition, offset, .. }) = (&*record.topic, record);
        let span = info_span!(
            target: "pulsemq", "process", topic, partition, offset, group, failed = Empty
        );
        if span.is_disabled() { None } else { Some(Box::new(Processing(span))) }
    }
}

struct Processing(Span);

impl HandlerScope for Processing {
    fn enter(&self) -> Box<dyn Any> {
        Box::new(self.0.clone().entered())
    }

    fn fail(&self) {
        self.0.record("failed", true);
    }
}

impl Drop for Processing {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.fail();
        }
    }
}
