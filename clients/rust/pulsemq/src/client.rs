//! The way into a cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::error::require;
use crate::lifetime::CLOSE_TIMEOUT;
use crate::net::{Cluster, parse_brokers};
use crate::options::*;
use crate::protocol::{MetadataRequest, TopicSelection};
use crate::waiting::retry;
use crate::{Admin, Consumer, GroupConsumer, Producer, QueueConsumer, Requester, Result};
use crate::{Error, Transaction, TransactionOptions};

/// A client for one PulseMQ cluster, used to create producers and consumers. Clones share the same
/// connections.
///
/// The client runs on the tokio runtime that connected it. Once that runtime has shut down, every
/// call fails with [`ErrorKind::Closed`](crate::ErrorKind::Closed).
#[derive(Clone)]
pub struct Client(pub(crate) Arc<Cluster>);

impl Client {
    /// Connects to a cluster. The address is `mq://host:port,host:port`, or `mqs://` for TLS. One
    /// reachable broker is enough.
    ///
    /// # Errors
    ///
    /// Fails if no broker responds within [`ConnectOptions::timeout`], or immediately if
    /// authentication fails.
    pub async fn connect(brokers: &str) -> Result<Self> {
        Self::connect_with(brokers, ConnectOptions::default()).await
    }

    /// Connects like [`connect`](Self::connect), with custom options.
    pub async fn connect_with(brokers: &str, options: ConnectOptions) -> Result<Self> {
        let times = [options.keepalive, options.metadata_age, options.request_timeout];
        require(
            !times.contains(&Duration::ZERO),
            "keepalive, metadata_age and request_timeout must be greater than 0",
        )?;
        #[cfg(feature = "tracing")]
        let options = {
            let mut options = options;
            options.interceptors.push(Arc::new(crate::spans::Spans));
            options
        };
        let (tls, seeds) = parse_brokers(brokers)?;
        let cluster = Cluster::new(seeds, with_scheme(options, tls)?);
        let brokers_alone =
            MetadataRequest { selection: TopicSelection::NAMES, ..Default::default() };
        retry(cluster.options().timeout, || cluster.metadata(&brokers_alone)).await?;
        Ok(Self(cluster))
    }

    /// Returns the admin API for topics and groups.
    pub fn admin(&self) -> Admin {
        Admin(self.0.clone())
    }

    /// Creates a producer that can send to any topic.
    pub fn producer(&self, options: ProducerOptions) -> Result<Producer> {
        Producer::new(&self.0, options)
    }

    /// Creates a consumer for all partitions of the topics, and resolves its start offsets.
    pub async fn consumer(&self, topics: &[&str], options: ConsumerOptions) -> Result<Consumer> {
        Consumer::open(&self.0, topics, options, false).await
    }

    /// Creates a requester. Any number of requesters can share a reply topic.
    pub async fn requester(&self, reply_topic: &str) -> Result<Requester> {
        Requester::open(&self.0, reply_topic).await
    }

    /// Creates a consumer that joins a consumer group in the background.
    pub fn group_consumer(
        &self,
        group: &str,
        topics: &[&str],
        options: GroupOptions,
    ) -> Result<GroupConsumer> {
        GroupConsumer::new(&self.0, group, topics, options)
    }

    /// Creates a worker that joins a queue group in the background.
    pub fn queue_consumer(
        &self,
        group: &str,
        topics: &[&str],
        options: QueueOptions,
    ) -> Result<QueueConsumer> {
        require(options.prefetch != Some(0), "prefetch must be greater than 0")?;
        QueueConsumer::new(&self.0, group, topics, options)
    }

    /// Runs a closure once, and commits the messages that it sends and the jobs and records that it
    /// acknowledges. Either all of them take effect or none does. The broker must be at feature
    /// level 6 (release 0.3). Up to 256 transactions write at a time, and the rest wait.
    ///
    /// ```no_run
    /// # use pulsemq::{Client, Message, QueueMessage};
    /// # async fn bill(client: &Client, job: QueueMessage) -> pulsemq::Result<()> {
    /// client
    ///     .transact(async |tx| {
    ///         tx.ack(&job)?;
    ///         tx.send(Message::new("invoices", "two chairs")).await
    ///     })
    ///     .await
    /// # }
    /// ```
    ///
    /// A panic or dropping the future aborts the transaction, unless its commit was already sent.
    /// A transaction covers nothing outside PulseMQ, so an abort does not undo a database write.
    ///
    /// # Errors
    ///
    /// - If the closure fails, the transaction aborts and its error is returned.
    /// - If the transaction aborts for another reason, the error has the code
    ///   [`TRANSACTION_ABORTED`](crate::Code::TRANSACTION_ABORTED), and [`Error::reason`] says why.
    /// - If the client is closed during the commit, or the broker no longer knows the outcome, the
    ///   error's kind is [`OutcomeUnknown`](crate::ErrorKind::OutcomeUnknown).
    pub async fn transact<T, E: From<Error>>(
        &self,
        work: impl AsyncFnOnce(&mut Transaction) -> Result<T, E>,
    ) -> Result<T, E> {
        self.transact_with(TransactionOptions::default(), work).await
    }

    /// Runs a transaction like [`transact`](Self::transact), with custom options.
    pub async fn transact_with<T, E: From<Error>>(
        &self,
        options: TransactionOptions,
        work: impl AsyncFnOnce(&mut Transaction) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut transaction = Transaction::new(&self.0, options);
        let result = work(&mut transaction).await;
        if result.is_ok() {
            transaction.commit().await?;
        } else {
            transaction.abort().await;
        }
        result
    }

    /// Closes the client's consumers, producers and connections, in that order, within 30 seconds. It
    /// waits for the sends of handlers that have returned, but not for running handlers. Close a
    /// consumer first if you need that.
    ///
    /// # Errors
    ///
    /// Fails as [`Producer::flush`] does, for all of the client's producers, even dropped ones.
    pub async fn close(&self) -> Result<()> {
        self.close_within(CLOSE_TIMEOUT).await
    }

    /// Closes the client like [`close`](Self::close), with a custom timeout.
    pub async fn close_within(&self, timeout: Duration) -> Result<()> {
        self.0.lifetime.close(timeout).await;
        self.0.close();
        self.0.failures.report()
    }
}

#[cfg(feature = "security")]
fn with_scheme(mut options: ConnectOptions, tls: Option<bool>) -> Result<ConnectOptions> {
    require(
        tls != Some(false) || options.tls.is_none(),
        "the tls option is set, but the address uses mq://: use mqs://",
    )?;
    if tls == Some(true) && options.tls.is_none() {
        options.tls = Some(crate::Tls::from_pem(None, None)?);
    }
    Ok(options)
}

#[cfg(not(feature = "security"))]
fn with_scheme(options: ConnectOptions, tls: Option<bool>) -> Result<ConnectOptions> {
    require(tls != Some(true), "mqs:// requires the `security` feature").map(|()| options)
}
