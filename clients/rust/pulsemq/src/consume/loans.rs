//! Keeping a group's commits behind the messages that a `Stream` has read ahead.
//!
//! Combinators such as `buffered` request the next message before the previous one is processed.
//! A message from a stream therefore stays on loan until its payload has been dropped and the
//! stream is polled again. A pipeline that fails or is canceled drops its messages without polling.
//! A loan never expires, because a slow handler looks the same as a cached value.

use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;

use super::state::{PartitionId, State};
use crate::Record;
use crate::waiting::Watched;

#[derive(Default)]
pub struct Lender {
    last_loan: u64,
    returns: Arc<Watched<Returns>>,
    warned: bool,
}

#[derive(Default)]
struct Returns {
    loans: Vec<(PartitionId, u64)>,
    reader: Option<Waker>,
}

struct Payload {
    bytes: Bytes,
    loan: (PartitionId, u64),
    returns: Arc<Watched<Returns>>,
}

impl AsRef<[u8]> for Payload {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Payload {
    fn drop(&mut self) {
        let mut returns = self.returns.lock();
        returns.loans.push(self.loan);
        if let Some(reader) = returns.reader.take() {
            reader.wake();
        }
    }
}

impl State {
    /// Lends the record that was just taken.
    pub fn lend(&mut self, record: &mut Record) -> Option<()> {
        let (id, lender) = (self.at_hand?, &mut self.lender);
        let loans = &mut self.partitions.get_mut(&id)?.loans;
        let payload = record.value.as_mut().or(record.key.as_mut())?;
        lender.last_loan += 1;
        loans.insert(lender.last_loan, record.offset);
        let (loan, returns) = ((id, lender.last_loan), lender.returns.clone());
        *payload = Bytes::from_owner(Payload { bytes: std::mem::take(payload), loan, returns });
        Some(())
    }

    /// Warns once if the stream is polled while a message of this partition is still on loan.
    pub fn warn_of_read_ahead(&mut self, id: PartitionId) {
        if !self.lender.warned
            && let Some(p) = self.partitions.get(&id).filter(|p| !p.loans.is_empty())
        {
            self.lender.warned = true;
            log::warn!(
                "a consumer group's stream is reading ahead in topic {:?}; it commits a message \
                 once you drop it, even if its work has failed, and never while you keep it; use \
                 GroupConsumer::handle instead",
                p.place.name.topic
            );
        }
    }

    /// Returns whether a loan is delaying the commit of one of these partitions.
    pub fn loans_delay(&self, ids: &[PartitionId]) -> bool {
        let mut partitions = ids.iter().filter_map(|id| self.partitions.get(id));
        partitions.any(|p| p.committable().offset < p.processed.offset)
    }

    /// Ends the loans whose payloads have been dropped. The next drop wakes a waiting reader.
    pub fn end_returned_loans(&mut self, waiting: Option<&Waker>) {
        if self.lender.last_loan > 0 {
            let mut returns = self.lender.returns.lock();
            returns.reader = waiting.cloned();
            for (id, loan) in returns.loans.drain(..) {
                self.partitions.entry(id).and_modify(|p| _ = p.loans.remove(&loan));
            }
        }
    }
}
