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
    /// Lends the record that was just taken. Its partition's loans that are older than `limit` end,
    /// because a program that caches payloads must still commit.
    pub fn lend(&mut self, record: &mut Record, limit: Duration) -> Option<()> {
        let (id, lender, since) = (self.at_hand?, &mut self.lender, Instant::now());
        let loans = &mut self.partitions.get_mut(&id)?.loans;
        while let Some(old) = loans.first_entry().filter(|loan| since - loan.get().since > limit) {
            old.remove();
            if !std::mem::replace(&mut lender.warned, true) {
                log::warn!(
                    "a message of topic {:?} is still in use after poll_interval ({limit:?}) and \
                     now counts as processed; copy the values that you keep",
                    record.topic
                );
            }
        }
        let payload = record.value.as_mut().or(record.key.as_mut())?;
        lender.last_loan += 1;
        loans.insert(lender.last_loan, Loan { offset: record.offset, since });
        let (loan, returns) = ((id, lender.last_loan), lender.returns.clone());
        *payload = Bytes::from_owner(Payload { bytes: std::mem::take(payload), loan, returns });
        Some(())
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
