//! The message types of the PulseMQ wire protocol, as described in `docs/protocol`.
//!
//! Any message can gain a tagged field, so end struct literals with `..Default::default()` and
//! patterns with `..`.

#[rustfmt::skip]
mod generated;
mod wire;

pub use generated::*;
pub use wire::{Malformed, Message, Reader, Request, Structure};
