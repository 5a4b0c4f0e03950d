//! Reading partitions in order, alone or as the member of a group.

mod calls;
mod commit;
mod consumer;
mod delivering;
#[cfg(test)]
mod fake_group;
mod fetcher;
mod group;
mod handle;
#[cfg(test)]
mod handle_tests;
mod handover;
#[cfg(test)]
mod handover_tests;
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
