//! Reading partitions in order, alone or as the member of a group.

mod ack;
#[cfg(test)]
mod ack_tests;
mod calls;
mod collected;
mod commit;
mod consumer;
mod delivering;
mod delivery;
#[cfg(test)]
pub mod fake_group;
mod fetcher;
mod group;
mod handle;
#[cfg(test)]
mod handle_tests;
mod handover;
#[cfg(test)]
mod handover_tests;
mod open_set;
mod origins;
mod prefetched;
mod reader;
mod rebalances;
mod redeliveries;
mod room;
mod sending;
mod state;
#[cfg(test)]
mod tests;
mod transaction;

pub use consumer::Consumer;
pub use delivery::{GroupDelivery, Records};
pub use group::GroupConsumer;
pub use reader::Reader;
pub use transaction::{AckedConsumer, StagedOffset};
