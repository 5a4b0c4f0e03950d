//! The options of a client and of what it makes. Name some, and end with `..Default::default()`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::{Compression, Header, Reader, Record, Result, Stored, TopicPartition};

/// Where reading begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At the first record that is kept.
    Earliest,
    /// Behind the last record.
    Latest,
    /// At the first record that is no older.
    Time(SystemTime),
}

/// What a consumer does when its next offset is gone. It tells in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    /// It reads the partition no more until it is sought.
    Stop,
    /// It goes on at the first record that is kept.
    Earliest,
    /// It goes on behind the last record.
    Latest,
}

/// What has happened to partitions of a member of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// They are new and not read yet: the moment to seek or pause.
    Assigned,
    /// They are given up; their last commit follows.
    Revoked,
    /// Others may have them already.
    Lost,
}

/// Is told of a rebalance. It must not block: to look up an offset, pause, and seek later.
pub type OnRebalance = Arc<dyn Fn(Rebalance, &[TopicPartition], &Reader) + Send + Sync>;

/// Is given the result of a record.
pub type OnResult = Box<dyn FnOnce(Result<Stored>) + Send>;

/// Hooks for tracing and metrics. They run on the task that sends or receives.
pub trait Interceptor: Send + Sync {
    /// May add headers, such as `traceparent`, and return a function that gets the result.
    fn on_send(&self, _topic: &str, _headers: &mut Vec<Header>) -> Option<OnResult> {
        None
    }

    /// Sees a record just before the application does.
    fn on_receive(&self, _record: &Record, _group: Option<&str>) {}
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
            #[doc = concat!("By default `", stringify!($value), "`.")]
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
    /// Of [`Client::connect_with`](crate::Client::connect_with).
    ConnectOptions {
        /// What brokers show to operators.
        name: String = "pulsemq-rust".into(),
        /// For how long connecting is tried at first.
        timeout: Duration = Duration::from_secs(10),
        /// Of one attempt, with TLS and login.
        connect_timeout: Duration = Duration::from_secs(5),
        /// Of one answer, after which the connection is ended.
        request_timeout: Duration = Duration::from_secs(30),
        /// Silence after which a broker is asked for a sign of life.
        keepalive: Duration = Duration::from_secs(3),
        /// After which it is asked whether topics have changed.
        metadata_age: Duration = Duration::from_secs(60),
        /// For `mqs://`; without it the system's authorities are trusted.
        #[cfg(feature = "security")]
        tls: Option<crate::Tls> = None,
        /// A client certificate needs none.
        #[cfg(feature = "security")]
        login: Option<crate::Login> = None,
        /// They see every record that is sent or received.
        interceptors: Vec<Arc<dyn Interceptor>> = Vec::new(),
    }
}

options! {
    /// Of a [`Producer`](crate::Producer).
    ProducerOptions {
        /// Of each batch.
        compression: Compression = Compression::None,
        /// How long a record waits for others while its partition has a batch unanswered.
        linger: Duration = Duration::from_millis(1),
        /// At which a batch is full. A larger record goes alone.
        batch_bytes: usize = 256 << 10,
        /// The same in records.
        batch_records: usize = 8192,
        /// Of records without a result.
        buffer_bytes: usize = 64 << 20,
        /// Sending fails when the buffer is full, instead of waiting.
        refuse_when_full: bool = false,
        /// Until a record that was taken has its result.
        delivery_timeout: Duration = Duration::from_secs(30),
    }
}

options! {
    /// Of a [`Consumer`](crate::Consumer), and of how the member of a group reads.
    ConsumerOptions {
        /// Where to begin; in a group, when nothing is committed.
        start: Start = Start::Earliest,
        /// Without it a consumer stops, and the member of a group goes on at the earliest record.
        reset: Option<Reset> = None,
        /// Records are pushed instead of asked for, which suits many quiet partitions.
        push: bool = false,
        /// Leave out records that a disk has damaged, and tell, instead of stopping.
        skip_damaged: bool = false,
        /// Of one request.
        fetch_bytes: u32 = 1 << 20,
        /// Of all that is read ahead; when pushed, from each broker.
        buffer_bytes: u32 = 32 << 20,
    }
}

options! {
    /// Of the membership in a group of either kind.
    MemberOptions {
        /// A regular expression (RE2); topics whose whole name matches are read, too.
        pattern: String = String::new(),
        /// A name that outlives the process: started again within its session, it keeps its place.
        instance: String = String::new(),
        /// After which a member that nobody hears of is removed.
        session_timeout: Duration = Duration::from_secs(30),
        /// In which the application finishes what it has of partitions that go to others.
        rebalance_timeout: Duration = Duration::from_secs(60),
    }
}

options! {
    /// Of a [`GroupConsumer`](crate::GroupConsumer).
    GroupOptions {
        /// How it reads.
        consumer: ConsumerOptions = ConsumerOptions::default(),
        /// How it belongs to the group.
        member: MemberOptions = MemberOptions::default(),
        /// After which a member leaves whose application asks for no record.
        poll_interval: Duration = Duration::from_secs(300),
        /// Between commits of what was processed. With `None` only `commit` commits.
        commit_interval: Option<Duration> = Some(Duration::from_secs(1)),
        /// Is told when partitions come and go.
        on_rebalance: Option<OnRebalance> = None,
    }
}

options! {
    /// Of a [`QueueConsumer`](crate::QueueConsumer).
    QueueOptions {
        /// How it belongs to the group.
        member: MemberOptions = MemberOptions::default(),
        /// Where a new group begins.
        start: Start = Start::Earliest,
        /// On how many messages the application works at a time.
        concurrency: u32 = 1,
        /// How many each broker leases at a time; else `concurrency` and those handled in 0.1 s.
        prefetch: Option<u32> = None,
        /// How long a lease lasts, instead of what the topic says.
        ack_timeout: Option<Duration> = None,
        /// For how long the lease of a message at work is extended.
        handle_timeout: Duration = Duration::from_secs(3600),
    }
}
