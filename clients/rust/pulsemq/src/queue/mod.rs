//! Members of queue groups: "Queue groups" in `docs/protocol/behaviour.md`.

mod consumer;
mod create;
mod dead_letters;
mod find;
mod handle;
mod job_error;
mod leases;
mod leasing;
mod message;
mod pace;
mod scopes;
mod settler;
mod transaction;

pub use consumer::QueueConsumer;
pub use job_error::JobError;
pub use message::{QueueMessage, Settling};
pub use scopes::Scopes;
pub use transaction::{ReservedJob, hold_jobs};

#[cfg(test)]
mod handle_tests;
