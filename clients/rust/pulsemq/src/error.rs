//! What can go wrong.

use std::fmt;
use std::sync::Arc;

use crate::TopicPartition;
use crate::protocol::{Code, Failure, Malformed};

/// The result of every call here that can fail.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What to branch on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A broker has refused, or would.
    Refused(Code),
    /// No broker could be connected to, or none has answered in time.
    Unreachable,
    /// The connection ended before the answer came: the request may have been carried out.
    Disconnected,
    /// A record had no acknowledgement in time. The text says whether it may be stored.
    DeliveryTimeout,
    /// The producer has no room for the record, and was told not to wait.
    BufferFull,
    /// The client, producer or consumer has been closed.
    Closed,
    /// Bytes fail their checksum or do not follow the protocol.
    Unreadable,
    /// An argument or option is not allowed.
    Invalid,
}

/// What has become of a partition that is read. The others go on.
#[derive(Clone, Debug)]
pub struct PartitionNotice {
    /// Which one.
    pub partition: TopicPartition,
    /// Where reading goes on; `None` when it is read no more until it is sought.
    pub goes_on_at: Option<i64>,
}

/// The one error of this crate. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    text: Arc<str>,
    details: Option<Arc<Failure>>,
    notice: Option<Arc<PartitionNotice>>,
    /// The refusal has named a new leader, which the next call goes to.
    pub(crate) redirected: bool,
}

impl ErrorKind {
    pub(crate) fn because(self, text: impl fmt::Display) -> Error {
        let text = text.to_string().into();
        Error { kind: self, text, details: None, notice: None, redirected: false }
    }
}

impl Error {
    /// What to branch on.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The broker's code; [`Code::NONE`] when this is no refusal.
    pub fn code(&self) -> Code {
        if let ErrorKind::Refused(code) = self.kind { code } else { Code::NONE }
    }

    /// Whether the same call may succeed later.
    pub fn retriable(&self) -> bool {
        match self.kind {
            ErrorKind::Refused(code) => code.info().is_some_and(|(_, again, _)| again),
            kind => !matches!(kind, ErrorKind::Closed | ErrorKind::Unreadable | ErrorKind::Invalid),
        }
    }

    /// What came with a broker's refusal.
    pub fn details(&self) -> Option<&Failure> {
        self.details.as_deref()
    }

    /// Which partition a consumer's error is about, if it is about one alone.
    pub fn notice(&self) -> Option<&PartitionNotice> {
        self.notice.as_deref()
    }

    pub(crate) fn about(self, partition: TopicPartition, goes_on_at: Option<i64>) -> Self {
        Self { notice: Some(Arc::new(PartitionNotice { partition, goes_on_at })), ..self }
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
    items.try_into().map_err(|_| ErrorKind::Unreadable.because("an answer lacks its items"))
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
        if let Some(PartitionNotice { partition: p, goes_on_at }) = self.notice() {
            let fate = goes_on_at.map_or("has stopped".into(), |at| format!("goes on at {at}"));
            write!(f, "topic {:?} partition {} {fate}: ", p.topic, p.partition)?;
        }
        match (self.kind, self.code().info()) {
            (ErrorKind::Refused(_), Some((name, ..))) => write!(f, "{name}: {}", self.text),
            (ErrorKind::Refused(code), None) => write!(f, "code {}: {}", code.0, self.text),
            _ => f.write_str(&self.text),
        }
    }
}

impl std::error::Error for Error {}
