//! The headers that are sent: "Reserved headers" in `docs/protocol/behaviour.md`.

use std::sync::Once;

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
    "mq-hops",
    "mq-schedule",
];

impl Message<'_> {
    /// Leaves the application's own headers.
    pub(crate) fn keep_own_headers(&mut self) -> Result<()> {
        static WARNED: Once = Once::new();
        for (name, _) in &self.headers {
            let unset = match name.as_str() {
                "mq-delay" | "mq-deliver-at" => {
                    let text = format!("header {name:?} is reserved; use Message::deliver instead");
                    return Err(ErrorKind::Invalid.because(text));
                }
                "mq-id" => {
                    let text = "header \"mq-id\" is reserved; use Message::id instead, or \
                                Message::from to send a consumed message again";
                    return Err(ErrorKind::Invalid.because(text));
                }
                "mq-expires-at" => self.expire.is_none(),
                "mq-priority" => self.priority == 0,
                _ => false,
            };
            if unset {
                WARNED.call_once(|| {
                    log::warn!("the reserved header {name:?} is not sent; use expire or priority");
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
