//! The options of a client and of what it makes. Name some, and end with `..Default::default()`.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::{Compression, Header, Reader, Record, Result, Stored, TopicPartition};

/// The position where reading starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The oldest retained message.
    Earliest,
    /// The end of the partition, where the next message will be written. A partition that is
    /// created after the consumer has started is read from its beginning.
    Latest,
    /// The first message at or after this time.
    Time(SystemTime),
}

/// What a consumer does when its next offset is out of range. It reports an error in every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    /// Stops the partition until the next seek.
    Stop,
    /// Continues at the oldest retained message.
    Earliest,
    /// Continues at the end of the partition.
    Latest,
}

/// A change to the partitions of a consumer in a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// The partitions are newly assigned and unread. This is the time to seek or pause.
    Assigned,
    /// The partitions are about to move to another consumer, after a final commit.
    Revoked,
    /// The partitions may already belong to another consumer.
    Lost,
}

/// A callback for rebalances. Calls run in order on tokio's blocking pool, so the callback may
/// block, for example to look up a start offset. Heartbeats and commits continue, but the rebalance
/// waits, and the broker removes a consumer that exceeds its `rebalance_timeout`.
///
/// If the callback panics for assigned partitions, they are not read. The consumer returns
/// [`ErrorKind::Handler`](crate::ErrorKind::Handler), leaves its group and ends.
pub type OnRebalance = Arc<dyn Fn(Rebalance, &[TopicPartition], &Reader) + Send + Sync>;

/// A callback that receives the result of a send.
pub type OnResult = Box<dyn FnOnce(Result<Stored>) + Send>;

/// Hooks for tracing and metrics. Each hook runs on the task that sends or receives the message.
pub trait Interceptor: Send + Sync {
    /// Intercepts a message before it is buffered. It can add headers such as `traceparent` and
    /// return a callback for the result.
    fn on_send(&self, _topic: &str, _headers: &mut Vec<Header>) -> Option<OnResult> {
        None
    }

    /// Observes a message just before the application receives it.
    fn on_receive(&self, _record: &Record, _group: Option<&str>) {}

    /// Returns a scope for the handler of a message, a job or a request to run in. For a batch, it
    /// gets the first message.
    fn on_process(&self, _record: &Record, _group: &str) -> Option<Box<dyn HandlerScope>> {
        None
    }
}

/// State that surrounds one call of a handler, such as a span. It is dropped when the handler ends.
pub trait HandlerScope: Send + Sync {
    /// Enters the scope until the returned guard is dropped. It is called for each poll.
    fn enter(&self) -> Box<dyn Any>;

    /// Records that the handler has failed.
    fn fail(&self);
}

/// Declares a structure, its `Default` and the documentation of that in one place.
macro_rules! options {
    ($(#[$about:meta])* $name:ident {
        $($(#[doc = $doc:literal])+ $(#[cfg($when:meta)])? $field:ident: $kind:ty = $value:expr,)*
    }) => {
        $(#[$about])*
        #[derive(Clone)]
        pub struct $name {$(
            $(#[doc = $doc])+
            #[doc = concat!("The default is `", stringify!($value), "`.")]
            $(#[cfg($when)])?
            pub $field: $kind,
        )*}

        impl Default for $name {
            fn default() -> Self {
                Self { $($(#[cfg($when)])? $field: $value,)* }
            }
        }
    };
}

options! {
    /// The options for [`Client::connect_with`](crate::Client::connect_with).
    ConnectOptions {
        /// The client name that appears in broker logs and group listings.
        name: String = "pulsemq-rust".into(),
        /// How long to keep retrying the initial connection.
        timeout: Duration = Duration::from_secs(10),
        /// The timeout for one connection attempt, including TLS and authentication.
        connect_timeout: Duration = Duration::from_secs(5),
        /// How long to wait for a response before closing the connection. The timeout restarts
        /// while a slow upload or download is making progress.
        request_timeout: Duration = Duration::from_secs(30),
        /// How long a connection can be idle before the client pings the broker. The connection is
        /// closed after three such intervals without a response. A delivery or session timeout
        /// under 30 seconds shortens the default, down to 1 second, except on the connections
        /// that receive messages and jobs.
        keepalive: Duration = ConnectOptions::ADAPTIVE_KEEPALIVE,
        /// The interval between refreshes of topic metadata.
        metadata_age: Duration = Duration::from_secs(60),
        /// The TLS settings for `mqs://`. If unset, the system's CAs are trusted.
        #[cfg(feature = "security")]
        tls: Option<crate::Tls> = None,
        /// The credentials to authenticate with. They are not needed with a client certificate.
        #[cfg(feature = "security")]
        login: Option<crate::Login> = None,
        /// Whether a token may be sent without TLS to a host other than loopback.
        #[cfg(feature = "security")]
        allow_plaintext_token: bool = false,
        /// The interceptors that see every sent and received message.
        interceptors: Vec<Arc<dyn Interceptor>> = Vec::new(),
    }
}

options! {
    /// The options for a [`Producer`](crate::Producer).
    ProducerOptions {
        /// The compression codec for batches.
        compression: Compression = Compression::None,
        /// How long a message can wait for its batch to fill. It waits only while its partition, or
        /// at least four others, have requests in flight, so a lone message is sent immediately.
        /// A value that you set is exact, unlike [`ADAPTIVE_LINGER`](Self::ADAPTIVE_LINGER).
        linger: Duration = ProducerOptions::ADAPTIVE_LINGER,
        /// The maximum batch size in bytes, before compression. A larger message is sent in its own
        /// batch.
        batch_bytes: usize = 256 << 10,
        /// The maximum number of messages in a batch.
        batch_records: usize = 8192,
        /// The maximum size of all unacknowledged messages, in bytes.
        buffer_bytes: usize = 64 << 20,
        /// Whether a send fails instead of waiting when the buffer is full.
        refuse_when_full: bool = false,
        /// How long a buffered message can take to be acknowledged, including retries.
        delivery_timeout: Duration = Duration::from_secs(30),
    }
}

options! {
    /// The options for a [`Consumer`](crate::Consumer). Consumer groups use them too.
    ConsumerOptions {
        /// Where to start reading. A group uses this only when it has no committed offset.
        start: Start = Start::Earliest,
        /// What to do when an offset is out of range. If unset, a group consumer continues at the
        /// earliest message, and a plain consumer stops the partition.
        reset: Option<Reset> = None,
        /// Whether the broker pushes all messages. By default, a consumer fetches its backlog and
        /// receives only new messages as pushes, so that a busy partition cannot starve the others.
        push: bool = false,
        /// Whether to report and skip corrupt messages instead of stopping the partition.
        skip_damaged: bool = false,
        /// The maximum size of one fetch, in bytes.
        fetch_bytes: u32 = 1 << 20,
        /// The maximum number of bytes to prefetch. Messages that are already in transit may
        /// exceed it.
        buffer_bytes: u32 = 32 << 20,
    }
}

options! {
    /// The membership options for consumer groups and queue groups.
    MemberOptions {
        /// An RE2 regular expression. Topics whose whole name matches it are also read.
        pattern: String = String::new(),
        /// The instance ID for static membership. A consumer that restarts within the session
        /// timeout keeps its partitions.
        instance: String = String::new(),
        /// How long the broker waits for a heartbeat before it removes the consumer from the group.
        session_timeout: Duration = Duration::from_secs(30),
        /// How long the consumer has to hand over its partitions in a rebalance.
        rebalance_timeout: Duration = Duration::from_secs(60),
    }
}

options! {
    /// The options for a [`GroupConsumer`](crate::GroupConsumer).
    GroupOptions {
        /// The options for reading partitions.
        consumer: ConsumerOptions = ConsumerOptions::default(),
        /// The options for group membership.
        member: MemberOptions = MemberOptions::default(),
        /// How long the consumer can go without requesting a message before it leaves the group.
        /// It also limits each call of a handler, and how long a message may wait for its ack.
        poll_interval: Duration = Duration::from_secs(300),
        /// The interval between commits of the acked messages. `None` selects manual mode, in which
        /// `recv` doesn't need an ack of the previous message. Acks are then committed every second,
        /// but a handler's messages only when you ack them or call `commit`.
        commit_interval: Option<Duration> = Some(Duration::from_secs(1)),
        /// The callback for assigned, revoked and lost partitions.
        on_rebalance: Option<OnRebalance> = None,
    }
}

options! {
    /// The options for a [`QueueConsumer`](crate::QueueConsumer).
    QueueOptions {
        /// The options for group membership.
        member: MemberOptions = MemberOptions::default(),
        /// Where a new group starts.
        start: Start = Start::Earliest,
        /// How many jobs the application processes at a time.
        concurrency: u32 = 1,
        /// The maximum number of unacknowledged jobs from each broker. If unset, the limit is
        /// `concurrency` plus enough work for a round trip and 100 ms.
        prefetch: Option<u32> = None,
        /// The lease duration. If unset, the topic's `queue.ack.timeout.ms` applies.
        ack_timeout: Option<Duration> = None,
        /// How long a running job's lease is extended. Its handler is canceled when that lease ends.
        handle_timeout: Duration = Duration::from_secs(3600),
    }
}
