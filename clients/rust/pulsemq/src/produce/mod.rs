//! Sending records.

mod buffer;
mod delivery;
mod producer;
mod sender;

pub use delivery::Delivery;
pub use producer::Producer;
