//! The responding side of "Request and reply" in `docs/protocol/behaviour.md`.

use std::fmt::Display;
use std::pin::pin;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use crate::produce::Sends;
use crate::queue::Scopes;
use crate::{Code, Message, Producer, QueueMessage, Record, Result, When};

const ERROR_CHARS_MAX: usize = 1024;

impl Producer {
    /// Replies to a request from a [`Requester`](crate::Requester), and acks the request once the
    /// reply is stored.
    ///
    /// An error from `respond` is sent to the requester as text. An expired request is skipped. A
    /// request is rejected unless its reply topic is in `reply_topics`, because a requester could
    /// otherwise write to any topic that this producer can. The reply waits for the sends that
    /// `respond` has submitted, and the request is retried if one fails and nobody has awaited it.
    ///
    /// # Errors
    ///
    /// Fails if the broker does not confirm the request's outcome, so it may be delivered again.
    pub async fn respond<F, V, E>(
        &self,
        request: QueueMessage,
        reply_topics: &[&str],
        respond: impl FnOnce(Record) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<V, E>>,
        V: Into<Bytes>,
        E: Display,
    {
        let wanted = request.header("reply-to");
        let Some(topic) = reply_topics.iter().find(|t| wanted == Some(t.as_bytes())) else {
            return request.reject(&format!("header reply-to must be in {reply_topics:?}")).await;
        };
        let partition = number(&request, "reply-partition");
        if partition.is_none() && request.header("reply-partition").is_some() {
            return request.reject("header reply-partition must be a number").await;
        }
        let expires = number(&request, "mq-expires-at")
            .and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
        let expired = || expires.is_some_and(|at| at <= SystemTime::now());
        if expired() {
            return request.ack().await;
        }
        let id = request.header("correlation-id").map(Bytes::copy_from_slice);
        let reply = Message {
            topic,
            partition,
            expire: expires.map(When::At),
            headers: vec![("correlation-id".into(), id)],
            ..Default::default()
        };
        let scopes = Scopes::of(&request);
        let work = scopes.call(|| respond(Record::clone(&request)));
        let work =
            pin!(async { scopes.run(work).await.map(Into::into).map_err(|e| e.to_string()) });
        let (outcome, sends): (Result<Bytes, String>, _) = Sends::collect(work).await;
        if outcome.is_ok() {
            sends.ended().await;
            if let Err(e) = scopes.report(sends.take_failure().map_or(Ok(()), Err)) {
                return request.nack(Duration::ZERO, &e.to_string()).await;
            }
        }
        match scopes.run(self.send_reply(reply, scopes.report(outcome))).await {
            Err(e) if matches!(e.code(), Code::BATCH_TOO_LARGE | Code::INVALID_PARTITION) => {
                request.reject(&e.to_string()).await
            }
            Err(e) if !expired() => request.nack(Duration::ZERO, &e.to_string()).await,
            _ => request.ack().await,
        }
    }

    async fn send_reply(&self, reply: Message<'_>, outcome: Result<Bytes, String>) -> Result<()> {
        let failure = match outcome {
            Ok(value) => match self.send(Message { value: Some(&value), ..reply.clone() }).await {
                Err(e) if e.code() == Code::BATCH_TOO_LARGE => {
                    format!("the reply is too large: {e}")
                }
                sent => return sent.map(drop),
            },
            Err(text) => text.chars().take(ERROR_CHARS_MAX).collect(),
        };
        self.send(reply.header("reply-error", failure)).await.map(drop)
    }
}

fn number<T: FromStr>(record: &Record, header: &str) -> Option<T> {
    str::from_utf8(record.header(header)?).ok()?.parse().ok()
}
