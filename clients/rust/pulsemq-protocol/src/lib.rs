//! The message types of the PulseMQ wire protocol, as described in `docs/protocol`.

#[rustfmt::skip]
mod generated;
mod wire;

pub use generated::*;
pub use wire::{Malformed, Message, Reader, Request, Structure};
