//! What can go wrong.

use std::collections::VecDeque;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use crate::net::TriedLeader;
use crate::protocol::{Code, Failure, Malformed};
use crate::{PayloadError, TopicPartition};

/// The result type of all fallible calls in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The category of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The broker rejected the request, or the client knows that it would. The error code gives the
    /// reason.
    Refused(Code),
    /// No broker was reachable, or none responded in time.
    Unreachable,
    /// The connection was lost before the response arrived. The request may have taken effect.
    Disconnected,
    /// A message was not acknowledged in time. The error text says whether it may have been stored.
    DeliveryTimeout,
    /// The producer's buffer is full, and `refuse_when_full` is set.
    BufferFull,
    /// The client, producer or consumer is closed.
    Closed,
    /// The data has a bad checksum or violates the protocol.
    Unreadable,
    /// An argument or option is invalid.
    Invalid,
    /// A message's value could not be deserialized.
    Undecodable,
    /// The responder failed. The error text is the responder's.
    Reply,
    /// No reply arrived before the request's timeout.
    NoReply,
    /// A transaction may or may not have committed. It is still atomic.
    OutcomeUnknown,
    /// A consumer group's handler failed or panicked. The error's `source` is the handler's error.
    /// A rebalance callback that panics for assigned partitions also causes this.
    Handler,
    /// A consumer group's message was not acked in time, and will be redelivered. The consumer
    /// stays open, and the error text says which call is missing.
    Unfinished,
    /// A flush or close found failed sends whose errors nobody has received. The error's
    /// [`reason`](Error::reason) is the first cause.
    SendsFailed {
        /// The number of those sends.
        count: usize,
    },
}

/// The effect of an error on one partition. The other partitions are still being read.
#[derive(Clone, Debug)]
pub struct PartitionNotice {
    /// The affected partition.
    pub partition: TopicPartition,
    /// The offset where reading continues, or `None` if the partition is stopped. After a
    /// [temporary](Error::temporary) error, it resumes by itself. Otherwise, it waits for a seek or
    /// a new assignment, or the next error reports that the group member has ended.
    pub goes_on_at: Option<i64>,
}

/// The error type of this crate. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    text: Arc<str>,
    details: Option<Arc<Failure>>,
    notice: Option<Arc<PartitionNotice>>,
    reason: Option<Arc<Error>>,
    source: Option<Arc<AssertUnwindSafe<PayloadError>>>,
    /// The broker keeps rejecting a fixed password, so waiting can't help.
    pub(crate) needs_new_credentials: bool,
    /// A newer leader is known than the one that was tried. The next call goes to it.
    pub(crate) redirected: bool,
    pub(crate) maybe_settled: bool,
    pub(crate) tried: Option<Arc<TriedLeader>>,
    // Why no socket could be opened, if that is the error.
    pub(crate) socket: Option<std::io::ErrorKind>,
}

impl ErrorKind {
    /// Creates an error of this kind, for example to return it from a mock.
    pub fn because(self, text: impl fmt::Display) -> Error {
        let text = text.to_string().into();
        Error {
            kind: self,
            text,
            details: None,
            notice: None,
            reason: None,
            source: None,
            needs_new_credentials: false,
            redirected: false,
            maybe_settled: false,
            tried: None,
            socket: None,
        }
    }
}

impl Error {
    /// Returns the category of this error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the broker's error code, or [`Code::NONE`] if the kind is not `Refused`.
    pub fn code(&self) -> Code {
        if let ErrorKind::Refused(code) = self.kind { code } else { Code::NONE }
    }

    /// Returns whether retrying the same call may succeed.
    pub fn retriable(&self) -> bool {
        match self.kind {
            ErrorKind::Refused(code) => code.info().is_some_and(|(_, again, _)| again),
            ErrorKind::Closed | ErrorKind::Unreadable | ErrorKind::Invalid => false,
            ErrorKind::Undecodable | ErrorKind::Reply | ErrorKind::OutcomeUnknown => false,
            ErrorKind::Handler | ErrorKind::Unfinished | ErrorKind::SendsFailed { .. } => false,
            _ => true,
        }
    }

    /// Returns whether the cause can end without a change to the application, as when a permission
    /// is granted again. Consumers keep trying after such an error, except for a group member that
    /// has never joined. A password that has been wrong for 30 seconds is not temporary.
    pub fn temporary(&self) -> bool {
        self.retriable() || (self.code().is_temporary() && !self.needs_new_credentials)
    }

    /// Returns whether a job's outcome may have been stored although the code is `LEASE_LOST`,
    /// because it was resent after a connection loss or a leader change.
    pub fn maybe_settled(&self) -> bool {
        self.maybe_settled
    }

    /// Returns the broker's full error response, including any limits and offsets.
    pub fn details(&self) -> Option<&Failure> {
        self.details.as_deref()
    }

    /// Returns the affected partition if a consumer's error concerns only one.
    pub fn notice(&self) -> Option<&PartitionNotice> {
        self.notice.as_deref()
    }

    /// Returns why a transaction was aborted or has an unknown outcome, or the first cause of
    /// [`ErrorKind::SendsFailed`].
    pub fn reason(&self) -> Option<&Error> {
        self.reason.as_deref()
    }

    pub(crate) fn caused_by(self, reason: Error) -> Self {
        Self { reason: Some(Arc::new(reason)), ..self }
    }

    pub(crate) fn with_source(self, source: PayloadError) -> Self {
        Self { source: Some(Arc::new(AssertUnwindSafe(source))), ..self }
    }

    pub(crate) fn about(self, partition: TopicPartition, goes_on_at: Option<i64>) -> Self {
        Self { notice: Some(Arc::new(PartitionNotice { partition, goes_on_at })), ..self }
    }

    #[cfg(feature = "security")]
    pub(crate) fn reworded(self, text: &str) -> Self {
        Self { text: text.into(), ..self }
    }

    /// Puts a text before the error's own.
    pub(crate) fn prefixed(self, prefix: &str) -> Self {
        Self { text: format!("{prefix}: {}", self.text).into(), ..self }
    }

    /// Returns whether the application has to decide where reading continues.
    pub(crate) fn needs_seek(&self) -> bool {
        self.topic_gone()
            || self.kind == ErrorKind::Unreadable
            || matches!(self.code(), Code::OFFSET_OUT_OF_RANGE | Code::CORRUPT_RECORD)
    }

    /// Adds the error to those that polls will return. It skips duplicates, which bounds the queue.
    pub(crate) fn add_to(self, errors: &mut VecDeque<Error>) {
        let subject = |e: &Error| (e.kind, e.notice().map(|notice| notice.partition.clone()));
        if !errors.iter().any(|e| subject(e) == subject(&self)) {
            errors.push_back(self);
        }
    }

    pub(crate) fn topic_gone(&self) -> bool {
        matches!(self.code(), Code::UNKNOWN_TOPIC | Code::INVALID_PARTITION)
    }
}

/// Fails with the error that an item of an answer has.
pub(crate) fn check(item: &Failure) -> Result<()> {
    if item.code == Code::NONE { Ok(()) } else { Err(item.clone().into()) }
}

/// The items of an answer to a request for so many.
pub(crate) fn exactly<T, const N: usize>(items: Vec<T>) -> Result<[T; N]> {
    items
        .try_into()
        .map_err(|_| ErrorKind::Unreadable.because("a response has the wrong number of items"))
}

pub(crate) fn require(holds: bool, rule: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(ErrorKind::Invalid.because(rule)) }
}

impl From<Failure> for Error {
    fn from(details: Failure) -> Self {
        let error = ErrorKind::Refused(details.code).because(&details.text);
        Self { details: Some(Arc::new(details)), ..error }
    }
}

impl From<Malformed> for Error {
    fn from(e: Malformed) -> Self {
        ErrorKind::Unreadable.because(e)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.kind, self.code().info()) {
            (ErrorKind::Refused(_), Some((name, ..))) => write!(f, "{name}: {}", self.text),
            (ErrorKind::Refused(code), None) => write!(f, "code {}: {}", code.0, self.text),
            _ => f.write_str(&self.text),
        }?;
        if let Some(PartitionNotice { partition: p, goes_on_at }) = self.notice() {
            let fate = match goes_on_at {
                Some(at) => format!("continues at offset {at}"),
                None if self.temporary() => "stopped, and will be retried".into(),
                None => "stopped".into(),
            };
            write!(f, "; topic {:?} partition {} {fate}", p.topic, p.partition)?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&*self.source.as_ref()?.0)
    }
}

/// Runs application code where a panic would stop the client's own work.
pub(crate) fn isolate(what: &str, callback: impl FnOnce()) {
    if std::panic::catch_unwind(AssertUnwindSafe(callback)).is_err() {
        log::error!("{what} panicked");
    }
}
