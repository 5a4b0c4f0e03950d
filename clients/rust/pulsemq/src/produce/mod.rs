//! Sending records.

mod buffer;
mod delivery;
mod linger;
mod producer;
mod sender;
#[cfg(test)]
mod tests;
mod timers;

pub use delivery::Delivery;
pub use producer::Producer;
