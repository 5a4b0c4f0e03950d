//! The outcomes that a handler can choose besides success.

use std::error::Error;
use std::fmt;
use std::time::Duration;

/// An error type for handlers that says what happens to the job. The `?` operator converts any
/// other error to [`Retry`](Self::Retry).
///
/// It must be the handler's own error type. It does not implement [`Error`], so that `?` cannot
/// wrap it in another error, which would retry the job.
#[derive(Debug)]
#[non_exhaustive]
pub enum JobError {
    /// Retries the job after the queue's backoff, or dead-letters it if no attempts are left.
    Retry(Box<dyn Error + Send + Sync>),
    /// Dead-letters the job immediately, with this reason.
    Reject(String),
    /// Delivers the job again after a delay, without counting this attempt. The delay is clamped to
    /// between 1 ms and 7 days.
    Snooze(Duration),
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for JobError {
    fn from(e: E) -> Self {
        Self::Retry(e.into())
    }
}

impl fmt::Display for JobError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Retry(e) => write!(f, "{e}"),
            Self::Reject(reason) => f.write_str(reason),
            Self::Snooze(delay) => write!(f, "the job was snoozed for {delay:?}"),
        }
    }
}
