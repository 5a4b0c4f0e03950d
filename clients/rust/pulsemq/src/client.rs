//! The way into a cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::error::require;
use crate::lifetime::CLOSE_TIMEOUT;
use crate::net::{Cluster, parse_brokers};
use crate::options::*;
use crate::protocol::{MetadataRequest, TopicSelection};
use crate::waiting::retry;
use crate::{Admin, Consumer, GroupConsumer, Producer, QueueConsumer, Result};

/// Knows a cluster, and makes producers and consumers. Clones share the connections.
#[derive(Clone)]
pub struct Client(Arc<Cluster>);

impl Client {
    /// Connects to a cluster, named as `mq://host:port,host:port`, or `mqs://` for TLS; one broker
    /// of it is enough. It fails with the reason when none has answered in time, and at once when
    /// the login is refused.
    pub async fn connect(brokers: &str) -> Result<Self> {
        Self::connect_with(brokers, ConnectOptions::default()).await
    }

    /// The same with options.
    pub async fn connect_with(brokers: &str, options: ConnectOptions) -> Result<Self> {
        let times = [options.keepalive, options.metadata_age, options.request_timeout];
        require(!times.contains(&Duration::ZERO), "keepalive, ages and timeouts are above 0")?;
        let (tls, seeds) = parse_brokers(brokers)?;
        let cluster = Cluster::new(seeds, with_scheme(options, tls)?);
        let brokers_alone =
            MetadataRequest { selection: TopicSelection::NAMES, ..Default::default() };
        retry(cluster.options().timeout, || cluster.metadata(&brokers_alone)).await?;
        Ok(Self(cluster))
    }

    /// Gives the administration of topics and groups.
    pub fn admin(&self) -> Admin {
        Admin(self.0.clone())
    }

    /// Makes a producer.
    pub fn producer(&self, options: ProducerOptions) -> Result<Producer> {
        Producer::new(&self.0, options)
    }

    /// Makes a consumer of all partitions of some topics, and finds where each begins.
    pub async fn consumer(&self, topics: &[&str], options: ConsumerOptions) -> Result<Consumer> {
        Consumer::open(&self.0, topics, options).await
    }

    /// Makes a member of a group, which shares the partitions of some topics.
    pub fn group_consumer(
        &self,
        group: &str,
        topics: &[&str],
        options: GroupOptions,
    ) -> Result<GroupConsumer> {
        GroupConsumer::new(&self.0, group, topics, options)
    }

    /// Makes a member of a queue group, which shares the messages of some topics.
    pub fn queue_consumer(
        &self,
        group: &str,
        topics: &[&str],
        options: QueueOptions,
    ) -> Result<QueueConsumer> {
        QueueConsumer::new(&self.0, group, topics, options)
    }

    /// Closes all that it has made, without waiting for the application and within 30 seconds, and
    /// then the connections.
    pub async fn close(&self) {
        self.close_within(CLOSE_TIMEOUT).await;
    }

    /// The same with another limit.
    pub async fn close_within(&self, timeout: Duration) {
        self.0.lifetime.close(timeout).await;
        self.0.close();
    }
}

#[cfg(feature = "security")]
fn with_scheme(mut options: ConnectOptions, tls: Option<bool>) -> Result<ConnectOptions> {
    require(tls != Some(false) || options.tls.is_none(), "tls is given with mq://: write mqs://")?;
    if tls == Some(true) && options.tls.is_none() {
        options.tls = Some(crate::Tls::from_pem(None, None)?);
    }
    Ok(options)
}

#[cfg(not(feature = "security"))]
fn with_scheme(options: ConnectOptions, tls: Option<bool>) -> Result<ConnectOptions> {
    require(tls != Some(true), "mqs:// needs the feature security").map(|()| options)
}
