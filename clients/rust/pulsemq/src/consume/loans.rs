//! Keeping a group's commits behind the messages that a `Stream` has read ahead.
//!
//! Combinators such as `buffered` request the next message before the previous one is processed.
//! A message from a stream therefore stays on loan until its payload has been dropped and the
//! stream is polled again. A pipeline that fails or is canceled drops its messages without polling.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::state::{PartitionId, State};
use crate::Record;
use crate::waiting::Watched;

pub struct Loan {
    pub offset: i64,
    since: Instant,
}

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
        let (id, lender, since) = (self.at_hand?, &mut self.lender, Instant::now());
        let loans = &mut self.partitions.get_mut(&id)?.loans;
        let payload = record.value.as_mut().or(record.key.as_mut())?;
        lender.last_loan += 1;
        loans.insert(lender.last_loan, Loan { offset: record.offset, since });
        let (loan, returns) = ((id, lender.last_loan), lender.returns.clone());
        *payload = Bytes::from_owner(Payload { bytes: std::mem::take(payload), loan, returns });
        Some(())
    }

    /// Ends the loans of payloads that have been kept for longer than `limit`, because a program
    /// that caches them must still commit.
    pub fn expire_loans(&mut self, ids: &[PartitionId], limit: Duration) {
        for id in ids {
            let Some(p) = self.partitions.get_mut(id) else { continue };
            while let Some(old) = p.loans.first_entry()
                && old.get().since.elapsed() > limit
                && !self.lender.returns.lock().loans.contains(&(*id, *old.key()))
            {
                let delayed = old.remove().offset < p.processed.offset;
                if delayed && !std::mem::replace(&mut self.lender.warned, true) {
                    log::warn!(
                        "a message of topic {:?} is still in use after poll_interval ({limit:?}) \
                         and now counts as processed; copy the values that you keep",
                        p.place.name.topic
                    );
                }
            }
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
