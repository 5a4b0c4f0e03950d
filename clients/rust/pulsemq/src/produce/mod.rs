//! Sending records.

mod buffer;
mod delivery;
mod failures;
#[cfg(test)]
mod flush_tests;
mod linger;
mod producer;
mod sender;
mod sends;
#[cfg(test)]
mod sends_tests;
#[cfg(test)]
mod tests;
mod timers;

pub use delivery::Delivery;
pub use failures::ClientFailures;
pub use producer::Producer;
pub use sends::{Sends, Slice};
