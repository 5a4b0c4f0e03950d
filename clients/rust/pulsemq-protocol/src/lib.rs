//! The messages of the PulseMQ protocol, as `docs/protocol` describes them.

#[rustfmt::skip]
mod generated;
mod wire;

pub use generated::*;
pub use wire::{Malformed, Message, Reader, Request, Structure};
