//! Reading partitions in order, alone or as the member of a group.

mod consumer;
mod delivering;
mod fetcher;
mod group;
mod loans;
mod prefetched;
mod reader;
mod rebalances;
mod room;
mod state;
#[cfg(test)]
mod tests;
mod transaction;

pub use consumer::Consumer;
pub use group::{GroupConsumer, Records};
pub use reader::Reader;
pub use transaction::{AckedConsumer, StagedOffset};
