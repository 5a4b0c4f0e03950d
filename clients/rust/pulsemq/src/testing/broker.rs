//! A throwaway broker.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, io};

use tokio::task::spawn_blocking;

use super::api::Api;
use super::node::{Node, find_program, free_addresses};
use crate::net::{Cluster, Place, Role};
use crate::protocol::FetchRequest;
use crate::records::Batch;
use crate::waiting::{random, retry};
use crate::{Client, ConsumerOptions, Record, Result, Start};

const NODES_MAX: usize = 7;
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The options for [`Broker::start_with`]. End a literal with `..Default::default()`.
#[derive(Clone, Debug)]
pub struct BrokerOptions<'a> {
    /// Broker settings, such as `memory.limit=1GiB`.
    pub settings: &'a [&'a str],
    /// Topics to create with the broker's defaults.
    pub topics: &'a [&'a str],
    /// The number of nodes, from 1 (the default) to 7. They are killed and restarted together.
    pub nodes: usize,
    /// The broker's binary. The default is `$PULSEMQ_BIN`, then the binary that comes with the
    /// packaged crate, and then `pulsemq` on the `PATH`.
    pub program: Option<&'a Path>,
}

impl Default for BrokerOptions<'_> {
    fn default() -> Self {
        Self { settings: &[], topics: &[], nodes: 1, program: None }
    }
}

/// A broker on a free loopback port. Dropping it kills the broker and deletes its data.
pub struct Broker {
    nodes: Vec<Node>,
    directory: PathBuf,
    address: String,
}

impl Broker {
    /// Starts an empty broker and blocks until it is ready. Each setting has the form
    /// `memory.limit=1GiB`.
    pub fn start(settings: &[&str]) -> io::Result<Self> {
        Self::start_with(BrokerOptions { settings, ..Default::default() })
    }

    /// Starts a broker like [`start`](Self::start), with custom options.
    pub fn start_with(options: BrokerOptions<'_>) -> io::Result<Self> {
        let directory = env::temp_dir().join(format!("pulsemq-{:016x}", random()));
        let nodes = configure(&options, &directory)?;
        fs::create_dir(&directory)?;
        let mut broker = Self { nodes, directory, address: String::new() };
        broker.restart()?;
        if options.nodes >= 3 {
            broker.api().wait_for_voters()?;
        }
        options.topics.iter().try_for_each(|topic| broker.api().create_topic(topic))?;
        Ok(broker)
    }

    /// Returns the `host:port` to pass to [`Client::connect`]. Several nodes are separated by commas.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the `host:port` of the HTTP API. A restart changes it.
    pub fn admin_address(&self) -> &str {
        &self.nodes[0].admin_address
    }

    /// Waits up to 30 seconds until a queue group has no job that is ready, running or being
    /// dead-lettered. Jobs that are delayed or waiting for a retry do not count. A consumer group is
    /// idle when it has no lag.
    pub async fn wait_until_idle(&self, group: &str) -> io::Result<()> {
        self.wait_until_idle_within(group, IDLE_TIMEOUT).await
    }

    /// Waits like [`wait_until_idle`](Self::wait_until_idle), with a custom timeout.
    pub async fn wait_until_idle_within(&self, group: &str, timeout: Duration) -> io::Result<()> {
        let (api, group) = (self.api(), group.to_owned());
        spawn_blocking(move || api.wait_until_idle(&group, timeout)).await?
    }

    /// Ends the backoff of a queue group's failed jobs, and returns their number. Call
    /// [`wait_until_idle`](Self::wait_until_idle) first, so that the broker knows about the failures.
    pub async fn retry_now(&self, group: &str) -> io::Result<usize> {
        let (api, group) = (self.api(), group.to_owned());
        spawn_blocking(move || api.retry_now(&group)).await?
    }

    /// Returns a topic's messages, oldest first, including finished jobs.
    pub async fn messages(&self, topic: &str) -> io::Result<Vec<Record>> {
        read_topic(&self.address, topic).await.map_err(io::Error::other)
    }

    /// Kills the broker, as a crash would.
    pub fn kill(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
    }

    /// Kills the broker if it is running, starts it with the same data and address, and blocks until
    /// it is ready.
    pub fn restart(&mut self) -> io::Result<()> {
        self.kill();
        self.nodes.iter_mut().try_for_each(Node::launch)?;
        self.nodes.iter_mut().try_for_each(Node::wait_until_ready)?;
        self.address = self.nodes.iter().map(|node| &*node.address).collect::<Vec<_>>().join(",");
        Ok(())
    }

    fn api(&self) -> Api {
        Api(self.admin_address().into())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
        _ = fs::remove_dir_all(&self.directory);
    }
}

fn configure(options: &BrokerOptions<'_>, directory: &Path) -> io::Result<Vec<Node>> {
    let count = options.nodes;
    if !(1..=NODES_MAX).contains(&count) {
        let text = format!("nodes is {count}; it must be 1 to {NODES_MAX}");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    // Only a single node can use port 0.
    let mut addresses =
        if count == 1 { vec!["127.0.0.1:0".into()] } else { free_addresses(2 * count)? };
    let seeds = addresses.split_off(count);
    let node = |(i, address): (usize, String)| {
        let mut settings = seeds.get(i).map_or(Vec::new(), |own| {
            vec![
                format!("broker.node-id={}", i + 1),
                format!("cluster.listen={own}"),
                format!("cluster.seeds={}", seeds.join(",")),
                format!("replication.factor={}", count.min(3)),
            ]
        });
        settings.extend(options.settings.iter().map(ToString::to_string));
        let program = options.program.map_or_else(find_program, PathBuf::from);
        Node { program, data: directory.join(i.to_string()), settings, address, ..Node::default() }
    };
    Ok(addresses.into_iter().enumerate().map(node).collect())
}

async fn read_topic(address: &str, topic: &str) -> Result<Vec<Record>> {
    let admin = Client::connect(address).await?.admin();
    admin.describe_topic(topic).await?; // METADATA could create a missing topic
    let (limit, mut all) = (admin.0.options().request_timeout, Vec::new());
    for place in retry(limit, || admin.0.topic(topic)).await?.places() {
        let mut newest = i64::MIN; // keeps a partition in order even if its timestamps are not
        for record in retry(limit, || read_partition(&admin.0, &place)).await? {
            newest = newest.max(record.timestamp);
            all.push((newest, record));
        }
    }
    all.sort_by_key(|(time, _)| *time);
    Ok(all.into_iter().map(|(_, record)| record).collect())
}

async fn read_partition(cluster: &Cluster, place: &Place) -> Result<Vec<Record>> {
    let (mut records, end) = (Vec::new(), cluster.offset(place, Start::Latest).await?);
    let mut request = FetchRequest {
        topic_id: place.topic_id,
        partition: place.name.partition,
        leader_epoch: -1,
        offset: cluster.offset(place, Start::Earliest).await?,
        last_epoch: -1,
        min_bytes: 1,
        max_bytes: ConsumerOptions::default().fetch_bytes,
        ..Default::default()
    };
    while request.offset < end {
        let from = request.offset;
        let frames = cluster
            .with_leader(Role::Consume, place, |live| live.ask(&request).all_frames())
            .await?;
        for frame in frames {
            for batch in Batch::split(frame.batches)? {
                records
                    .extend(batch.records(&place.name)?.into_iter().filter(|r| r.offset >= from));
                request.offset = batch.next;
            }
        }
        if request.offset == from {
            break;
        }
    }
    Ok(records)
}
