//! An in-memory cluster of three nodes, for tests on tokio's paused clock.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::io::{self, AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;

use super::Cluster;
use super::connection::{ANSWER, ERROR, MAGIC, decode, encode, frame};
use crate::ConnectOptions;
use crate::protocol::*;
use crate::waiting::{Task, Watched};

/// A request that the test responds to.
pub struct Call {
    pub node: u32,
    command: u8,
    id: u64,
    payload: Bytes,
    output: mpsc::UnboundedSender<Bytes>,
}

impl Call {
    pub fn is<R: Message>(&self) -> bool {
        self.command == R::COMMAND
    }

    pub fn request<R: Message>(&self) -> R {
        decode(self.payload.clone()).unwrap()
    }

    pub fn respond(&self, response: &impl Message) {
        _ = self.output.send(encode(self.id, response));
    }

    /// Sends a message that belongs to no request.
    pub fn push(&self, message: &impl Message) {
        _ = self.output.send(encode(0, message));
    }

    pub fn reject(&self, code: Code) {
        self.fail(&Failure { code, ..Default::default() });
    }

    pub fn fail(&self, failure: &Failure) {
        _ = self.output.send(frame(1, ERROR | ANSWER, self.id, failure));
    }
}

#[derive(Default)]
pub struct State {
    /// The partitions that METADATA reports for every topic.
    pub partitions: Vec<MetadataPartition>,
    /// The error that METADATA reports for every topic.
    pub topic_error: Failure,
    /// The nodes that refuse connections, and reject requests with SHUTTING_DOWN.
    pub down: Vec<u32>,
    /// The nodes that never respond. The others report them to watches.
    pub silent: Vec<u32>,
    /// The ports that lead to another node.
    pub routes: HashMap<u32, u32>,
    /// The release that HELLO reports.
    pub release: String,
    /// The requests that the test has not taken yet.
    pub calls: Vec<Call>,
    /// The authentication mechanisms that HELLO reports.
    pub mechanisms: Vec<String>,
    /// Whether the nodes treat a watch as any METADATA request, as release 0.9 does.
    pub ignores_watches: bool,
    /// The number of watches that have arrived.
    pub watches: usize,
    /// The topics that were looked up. They all have the same ID.
    names: BTreeSet<String>,
    sessions: Vec<(u32, Task)>,
}

impl State {
    fn metadata_epoch(&self) -> u64 {
        self.partitions.iter().map(|p| p.leader_epoch.max(0) as u64).sum()
    }
}

/// A node's port is its ID.
#[derive(Clone, Default)]
pub struct Fake(pub Arc<Watched<State>>);

impl Fake {
    /// Returns a cluster in which node 1 leads all partitions, and a client that is connected to it.
    pub async fn start(partitions: usize) -> (Self, Arc<Cluster>) {
        Self::start_with(partitions, Default::default()).await
    }

    pub async fn start_with(partitions: usize, options: ConnectOptions) -> (Self, Arc<Cluster>) {
        let fake = Self::default();
        let partition = MetadataPartition { leader: 1, leader_epoch: 1, ..Default::default() };
        fake.0.lock().partitions = vec![partition; partitions];
        let cluster = Cluster::new(vec![("fake".into(), 1)], options);
        _ = cluster.dialer.fake.set(fake.clone());
        cluster.topic("t").await.unwrap();
        (fake, cluster)
    }

    /// Waits for the next request of a type.
    pub async fn next<R: Message>(&self) -> Call {
        let found = self.0.wait(|state| {
            let index = state.calls.iter().position(|call| call.is::<R>())?;
            Some(state.calls.remove(index))
        });
        let found = tokio::time::timeout(Duration::from_secs(5), found).await;
        found.unwrap_or_else(|_| panic!("expected a {}", std::any::type_name::<R>()))
    }

    /// Responds to the next JOIN_GROUP with all partitions of the topic `t`.
    pub async fn assign_all(&self) {
        let partitions = (0..self.0.lock().partitions.len() as u32)
            .map(|partition| AssignedPartition { partition, ..Default::default() })
            .collect();
        let topics = vec![AssignedTopic { name: "t".into(), partitions, ..Default::default() }];
        let assignment = GroupAssignment { topics, ..Default::default() };
        let join = self.next::<JoinGroupRequest>().await;
        join.respond(&JoinGroupResponse { assignment, ..Default::default() });
    }

    pub fn disconnect(&self, node: u32) {
        self.0.lock().sessions.retain(|session| session.0 != node);
    }

    pub(super) fn dial(&self, port: u32) -> io::Result<DuplexStream> {
        let node = self.0.lock().routes.get(&port).copied().unwrap_or(port);
        if self.0.lock().down.contains(&node) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let ((client, server), fake) = (io::duplex(1 << 20), self.clone());
        let session = tokio::spawn(async move { _ = fake.serve(node, server).await });
        self.0.lock().sessions.push((node, Task(session)));
        Ok(client)
    }

    async fn serve(&self, node: u32, stream: DuplexStream) -> io::Result<()> {
        let (mut reader, mut writer) = io::split(stream);
        let (output, mut frames) = mpsc::unbounded_channel();
        let (watches, mut waiting) = mpsc::unbounded_channel();
        let read = async {
            loop {
                let mut frame = vec![0; reader.read_u32().await? as usize];
                reader.read_exact(&mut frame).await?;
                let mut payload = Bytes::from(frame).split_off(1);
                let (command, id) = (payload.get_u8(), payload.get_u64());
                let call = Call { node, command, id, payload, output: output.clone() };
                if call.is::<MetadataRequest>()
                    && call.request::<MetadataRequest>().watch_epoch != 0
                {
                    _ = watches.send(call);
                } else {
                    self.receive(call);
                }
            }
        };
        let write = async {
            while let Some(frame) = frames.recv().await {
                writer.write_all(&frame).await?;
            }
            Ok(())
        };
        let watch = async {
            while let Some(call) = waiting.recv().await {
                self.wait_for_news(call.request::<MetadataRequest>().watch_epoch).await;
                self.receive(call);
            }
            Ok(())
        };
        tokio::select! { end = read => end, end = write => end, end = watch => end }
    }

    /// Waits as a watch does. A change ends the wait early only if it is made with `update`.
    async fn wait_for_news(&self, epoch: u64) {
        self.0.lock().watches += 1;
        let news = self.0.until(|state| state.ignores_watches || state.metadata_epoch() > epoch);
        _ = tokio::time::timeout(Duration::from_secs(1), news).await;
    }

    fn receive(&self, call: Call) {
        match call.command {
            _ if self.0.lock().silent.contains(&call.node) => {}
            _ if self.0.lock().down.contains(&call.node) => call.reject(Code::SHUTTING_DOWN),
            HelloRequest::COMMAND => call.respond(&hello(call.node, &self.0.lock())),
            MetadataRequest::COMMAND => call.respond(&self.metadata(call.request())),
            PingRequest::COMMAND => call.respond(&PingResponse::default()),
            InitProducerRequest::COMMAND => call.respond(&InitProducerResponse::default()),
            ListOffsetsRequest::COMMAND => call.respond(&ListOffsetsResponse {
                items: vec![Default::default(); 2],
                ..Default::default()
            }),
            _ => self.0.update(|state| state.calls.push(call)),
        }
    }

    fn metadata(&self, request: MetadataRequest) -> MetadataResponse {
        let broker = |port: u16| MetadataBroker {
            node_id: port.into(),
            host: "fake".into(),
            port,
            ..Default::default()
        };
        let mut state = self.0.lock();
        state.names.extend(request.names.iter().cloned());
        let names = if request.ids.is_empty() {
            request.names
        } else {
            state.names.iter().cloned().collect()
        };
        let is_watch = request.watch_epoch != 0 && !state.ignores_watches;
        let topic = |name| MetadataTopic {
            name,
            error: state.topic_error.clone(),
            partitions: state.partitions.clone(),
            ..Default::default()
        };
        MetadataResponse {
            metadata_epoch: state.metadata_epoch(),
            silent_nodes: if is_watch { state.silent.clone() } else { Vec::new() },
            brokers: (1..=3).map(broker).collect(),
            topics: names.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }
}

/// Returns a batch that has one record.
pub fn batch(offset: i64, message: &crate::Message<'_>) -> Bytes {
    let mut records = crate::records::Builder::default();
    records.add(message, usize::MAX);
    let built = records.seal().build(crate::Compression::None, Default::default());
    [&offset.to_be_bytes(), &built[8..]].concat().into()
}

fn hello(node_id: u32, state: &State) -> HelloResponse {
    HelloResponse {
        magic: MAGIC,
        node_id,
        broker_version: state.release.clone(),
        mechanisms: state.mechanisms.clone(),
        limits: Limits {
            frame_bytes_max: 1 << 20,
            batch_bytes_max: 1 << 20,
            batch_records_max: 1 << 20,
            producer_batches_in_flight_max: 5,
            subscription_partitions_max: 10_000,
            ..Default::default()
        },
        window_bytes: 1 << 20,
        window_requests: 1024,
        ..Default::default()
    }
}
