//! Ids, times and priorities: "Attributes of messages" in `docs/protocol/behaviour.md`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Message;
use crate::Result;
use crate::error::require;

pub const NAMES: [&str; 5] = ["mq-id", "mq-deliver-at", "mq-delay", "mq-expires-at", "mq-priority"];
pub const SCHEDULE_PREFIX: &str = "__pulsemq.scheduled.";
const MS_MAX: u128 = 9_000_000_000_000;

/// An absolute time or a duration. It converts from `SystemTime` and `Duration`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// An absolute time.
    At(SystemTime),
    /// A duration from a starting point that depends on the field.
    After(Duration),
}

impl From<SystemTime> for When {
    fn from(time: SystemTime) -> Self {
        Self::At(time)
    }
}

impl From<Duration> for When {
    fn from(span: Duration) -> Self {
        Self::After(span)
    }
}

impl When {
    /// Rounds up, so that nothing comes early.
    fn millis(self, from: u128) -> u128 {
        let (from, span) = match self {
            Self::At(time) => (0, time.duration_since(UNIX_EPOCH).unwrap_or_default()),
            Self::After(span) => (from, span),
        };
        (from + span.as_nanos().div_ceil(1_000_000)).max(1)
    }
}

impl<'a> Message<'a> {
    /// Sets the deduplication ID.
    pub fn id(self, id: &'a str) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Delays delivery until a `SystemTime` or for a `Duration`.
    pub fn deliver(self, when: impl Into<When>) -> Self {
        Self { deliver: Some(when.into()), ..self }
    }

    /// Makes the message expire at a `SystemTime`, or a `Duration` after its delivery time.
    pub fn expire(self, when: impl Into<When>) -> Self {
        Self { expire: Some(when.into()), ..self }
    }

    /// Sets the priority, from 0 to 3.
    pub fn priority(self, priority: u8) -> Self {
        Self { priority, ..self }
    }

    /// Writes the attributes as headers. Those that are empty or zero are unset.
    pub(crate) fn add_attributes(&mut self) -> Result<()> {
        self.id.take_if(|id| id.is_empty());
        self.deliver.take_if(|when| *when == When::After(Duration::ZERO));
        self.expire.take_if(|when| *when == When::After(Duration::ZERO));
        if let Some(id) = self.id {
            require(id.len() <= 255, "the ID must be at most 255 bytes")?;
            self.headers.push(("mq-id".into(), Some(id.to_owned().into())));
        }
        let mut add = |name: &str, number: u128| {
            self.headers.push((name.into(), Some(number.to_string().into())));
            require(number <= MS_MAX, "delivery and expiration times must be before the year 2255")
        };
        if let Some(when) = self.deliver {
            let name = if let When::At(_) = when { "mq-deliver-at" } else { "mq-delay" };
            add(name, when.millis(0))?;
            if let Some(partition) = self.partition {
                add("mq-deliver-partition", partition.into())?;
            }
        }
        if let Some(when) = self.expire {
            let now = When::At(SystemTime::now()).millis(0);
            add("mq-expires-at", when.millis(self.deliver.map_or(now, |due| due.millis(now))))?;
        }
        if self.priority > 0 {
            require(self.priority <= 3, "the priority must be between 0 and 3")?;
            add("mq-priority", self.priority.into())?;
        }
        Ok(())
    }
}
