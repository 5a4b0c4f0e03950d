//! The headers that are sent: "Reserved headers" in `docs/protocol/behaviour.md`.

use super::{Message, attributes};
use crate::{ErrorKind, Result};

const LEFT_OUT: &[&str] = &[
    "mq-topic",
    "mq-partition",
    "mq-offset",
    "mq-timestamp",
    "mq-group",
    "mq-attempts",
    "mq-reason",
    "mq-schedule",
];

impl Message<'_> {
    /// Leaves the application's own headers.
    pub(crate) fn keep_own_headers(&mut self) -> Result<()> {
        self.headers
            .retain(|(name, _)| LEFT_OUT.iter().chain(&attributes::NAMES).all(|n| n != name));
        if let Some((name, _)) = self.headers.iter().find(|(name, _)| name.starts_with("mq-")) {
            let text = format!("header {name:?} uses the reserved prefix mq-");
            return Err(ErrorKind::Invalid.because(text));
        }
        Ok(())
    }
}
