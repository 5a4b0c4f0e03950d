//! The calling side of "Request and reply" in `docs/protocol/behaviour.md`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::error::require;
use crate::lifetime::{OnShutdown, runtime_gone};
use crate::net::Cluster;
use crate::waiting::{Task, Watched, random, retry};
use crate::{
    Consumer, ConsumerOptions, Error, ErrorKind, Message, Producer, Reader, Record, Reset, Result,
    Start, TopicPartition,
};

#[derive(Default)]
struct Inbox {
    /// The pending requests by correlation ID.
    pending: HashMap<Vec<u8>, oneshot::Sender<Result<Record>>>,
    /// Why replies are not being read. The next request restarts a stopped partition.
    failure: Option<Error>,
}

impl Inbox {
    fn expect(&mut self, id: Vec<u8>) -> Result<oneshot::Receiver<Result<Record>>> {
        if let Some(e) = &self.failure {
            return Err(e.clone());
        }
        let (sender, reply) = oneshot::channel();
        self.pending.insert(id, sender);
        Ok(reply)
    }

    fn is_stopped(&self) -> bool {
        self.failure.as_ref().is_some_and(|e| e.notice().is_some())
    }

    fn fail(&mut self, e: Error) {
        self.pending.drain().for_each(|(_, request)| _ = request.send(Err(e.clone())));
        self.failure = Some(e);
    }
}

/// Sends requests and waits for their replies. Any number of requests may be pending. Dropping the
/// requester closes it.
pub struct Requester {
    cluster: Arc<Cluster>,
    producer: Producer,
    replies: Consumer,
    inbox: Arc<Watched<Inbox>>,
    _reading: Task,
}

/// Removes a request from the inbox when it ends, even if it is canceled.
struct Pending<'a>(&'a Watched<Inbox>, Vec<u8>);

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.0.lock().pending.remove(&self.1);
    }
}

impl Requester {
    pub(crate) async fn open(cluster: &Arc<Cluster>, reply_topic: &str) -> Result<Self> {
        let options = ConsumerOptions {
            start: Start::Latest,
            reset: Some(Reset::Earliest),
            skip_damaged: true,
            ..Default::default()
        };
        let replies = Consumer::open(cluster, &[reply_topic], options, true).await?;
        // A request that has timed out has already reported the failure of its send.
        let producer = Producer::new(cluster, Default::default())?.unreported();
        let inbox = Arc::default();
        let _reading = cluster.spawn(read(Reader::clone(&replies), Arc::clone(&inbox)));
        Ok(Self { cluster: cluster.clone(), producer, replies, inbox, _reading })
    }

    /// Sends a request and returns the first reply.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::Reply`] if the responder failed, and with [`ErrorKind::NoReply`] at
    /// the timeout. The request expires at the timeout, but it may already have been processed.
    pub async fn request(&self, message: Message<'_>, timeout: Duration) -> Result<Record> {
        let from = self.replies.positions().into_keys().next();
        let from = from.ok_or_else(|| ErrorKind::Closed.because("the requester is closed"))?;
        require(message.topic != &*from.topic, "a request cannot go to its own reply topic")?;
        require(
            message.expire.is_none() && message.deliver.is_none() && !timeout.is_zero(),
            "a request needs a timeout greater than 0, and cannot set deliver or expire",
        )?;
        let id = format!("{:016x}{:016x}", random(), random()).into_bytes();
        let _pending = Pending(&self.inbox, id.clone());
        let topic = message.topic;
        let message = message
            .expire(timeout)
            .header("reply-to", from.topic.to_string())
            .header("reply-partition", from.partition.to_string())
            .header("correlation-id", id.clone());
        let exchange = async {
            self.restart_if_stopped(&from, timeout).await?;
            let reply = self.inbox.lock().expect(id)?;
            self.producer.send(message).await?;
            reply.await.map_err(|_| runtime_gone())?
        };
        let reply = tokio::time::timeout(timeout, exchange).await.map_err(|_| {
            ErrorKind::NoReply.because(format!("no reply from topic {topic:?} in {timeout:?}"))
        })??;
        match reply.header("reply-error") {
            Some(text) => Err(ErrorKind::Reply.because(String::from_utf8_lossy(text))),
            None => Ok(reply),
        }
    }

    /// Continues at the end of the partition, since its error has failed all earlier requests.
    async fn restart_if_stopped(&self, from: &TopicPartition, limit: Duration) -> Result<()> {
        if !self.inbox.lock().is_stopped() {
            return Ok(());
        }
        let find_end = || async {
            let topic = self.cluster.topic(&from.topic).await?;
            self.cluster.offset(&topic.place(from.partition), Start::Latest).await
        };
        let end = Box::pin(retry(limit, find_end)).await?;
        let mut inbox = self.inbox.lock();
        if inbox.is_stopped() {
            self.replies.seek(&from.topic, from.partition, end)?;
            inbox.failure = None;
        }
        Ok(())
    }
}

async fn read(replies: Reader, inbox: Arc<Watched<Inbox>>) {
    let shutdown = OnShutdown::new(|e| inbox.lock().fail(e));
    let failure = loop {
        match replies.recv().await {
            Some(Ok(reply)) => {
                let mut inbox = inbox.lock();
                let id = reply.header("correlation-id").unwrap_or_default();
                if let Some(request) = inbox.pending.remove(id) {
                    _ = request.send(Ok(reply));
                }
            }
            Some(Err(e)) if e.notice().is_some_and(|n| n.goes_on_at.is_some()) => {}
            Some(Err(e)) if e.notice().is_some() => inbox.lock().fail(e),
            Some(Err(e)) => break e,
            None => break ErrorKind::Closed.because("the requester is closed"),
        }
    };
    shutdown.disarm();
    inbox.lock().fail(failure);
}
