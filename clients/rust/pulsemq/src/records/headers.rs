//! The headers that are sent: "Reserved headers" in `docs/protocol/behaviour.md`.

use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};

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

/// The attribute headers, and whether this process has read each of them from a broker.
static CONSUMED: [(&str, AtomicBool); 3] = [
    ("mq-id", AtomicBool::new(false)),
    ("mq-expires-at", AtomicBool::new(false)),
    ("mq-priority", AtomicBool::new(false)),
];

fn consumed(name: &str) -> Option<&'static AtomicBool> {
    CONSUMED.iter().find(|(known, _)| *known == name).map(|(_, seen)| seen)
}

pub fn note_consumed(name: &str) {
    if let Some(seen) = consumed(name).filter(|seen| !seen.load(Ordering::Relaxed)) {
        seen.store(true, Ordering::Relaxed);
    }
}

/// Whether this is an attribute header that this process cannot have consumed.
pub fn is_new_attribute(name: &str) -> bool {
    consumed(name).is_some_and(|seen| !seen.load(Ordering::Relaxed))
}

impl Message<'_> {
    /// Leaves the application's own headers.
    pub(crate) fn keep_own_headers(&mut self) -> Result<()> {
        static WARNED: Once = Once::new();
        for (name, value) in &self.headers {
            let unset = match name.as_str() {
                "mq-delay" | "mq-deliver-at" => {
                    let text = format!("header {name:?} is reserved; use Message::deliver instead");
                    return Err(ErrorKind::Invalid.because(text));
                }
                "mq-id" => self.id.is_none(),
                "mq-expires-at" => self.expire.is_none(),
                "mq-priority" => self.priority == 0,
                _ => false,
            };
            if unset
                && value.is_none()
                && is_new_attribute(name)
                && self.headers.iter().all(|(other, _)| other != "mq-topic")
            {
                let text = format!("header {name:?} is reserved; use id, expire or priority");
                return Err(ErrorKind::Invalid.because(text));
            }
            if unset {
                WARNED.call_once(|| {
                    log::warn!(
                        "the reserved header {name:?} is not sent; use id, expire or priority"
                    );
                });
            }
        }
        self.headers
            .retain(|(name, _)| LEFT_OUT.iter().chain(&attributes::NAMES).all(|n| n != name));
        if let Some((name, _)) = self.headers.iter().find(|(name, _)| name.starts_with("mq-")) {
            let text = format!("header {name:?} uses the reserved prefix mq-");
            return Err(ErrorKind::Invalid.because(text));
        }
        Ok(())
    }
}
