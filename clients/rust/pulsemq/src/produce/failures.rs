//! The failed sends whose errors nobody has received: "Flush and close" in
//! `docs/protocol/behaviour.md`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::waiting::Watched;
use crate::{Error, ErrorKind, Result};

/// A producer's number and a batch's number. Batch 0 sums up the producer's batches that have no
/// `Delivery` left, and producer 0 sums up the producers that are gone.
type Key = (u64, u64);

struct Entry {
    count: usize,
    /// The number of the batch that `cause` belongs to.
    batch: u64,
    cause: Error,
}

impl Entry {
    fn merge(self, other: Self) -> Self {
        let count = self.count + other.count;
        Self { count, ..if self.batch < other.batch { self } else { other } }
    }
}

#[derive(Default)]
struct Entries {
    all: BTreeMap<Key, Entry>,
    last_number: u64,
}

impl Entries {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn merge(&mut self, from: Key, to: Key) {
        let Some(entry) = self.all.remove(&from) else { return };
        let merged = self.all.remove(&to).into_iter().fold(entry, Entry::merge);
        self.all.insert(to, merged);
    }

    fn report(&mut self, producers: Range<u64>) -> Result<()> {
        let taken = self.all.extract_if((producers.start, 0)..(producers.end, 0), |_, _| true);
        let sum = taken.map(|(_, entry)| entry).reduce(Entry::merge);
        let Some(Entry { count, cause, .. }) = sum else { return Ok(()) };
        let text = match count {
            1 => format!("1 send has failed: {cause}"),
            _ => format!("{count} sends have failed; the first cause was {cause}"),
        };
        Err(ErrorKind::SendsFailed { count }.because(text).caused_by(cause))
    }
}

/// The unreported failures of a client's producers. It has at most one entry per live producer,
/// plus one per failed batch of which the application still has a `Delivery`.
#[derive(Clone, Default)]
pub struct ClientFailures(Arc<Watched<Entries>>);

impl ClientFailures {
    pub fn add_producer(&self) -> ProducerFailures {
        ProducerFailures { client: self.clone(), number: self.0.lock().next_number() }
    }

    /// Returns an error for the unreported failures of all producers, and forgets them.
    pub fn report(&self) -> Result<()> {
        self.0.lock().report(0..u64::MAX)
    }
}

/// The unreported failures of one producer. The default belongs to no client.
pub struct ProducerFailures {
    client: ClientFailures,
    number: u64,
}

impl Default for ProducerFailures {
    fn default() -> Self {
        ClientFailures::default().add_producer()
    }
}

impl ProducerFailures {
    pub fn add_batch(self: &Arc<Self>, count: usize, cause: &Error) -> FailedBatch {
        let mut entries = self.client.0.lock();
        let batch = entries.next_number();
        entries.all.insert((self.number, batch), Entry { count, batch, cause: cause.clone() });
        FailedBatch { producer: self.clone(), batch, receipts: vec![Receipt::Missing; count] }
    }

    /// Returns an error for the producer's unreported failures, and forgets them.
    pub fn report(&self) -> Result<()> {
        self.client.0.lock().report(self.number..self.number + 1)
    }
}

impl Drop for ProducerFailures {
    fn drop(&mut self) {
        self.client.0.lock().merge((self.number, 0), (0, 0));
    }
}

/// Who has received the error of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receipt {
    Missing,
    /// A flush doesn't report the error, but it still fails the handler call that sent the message.
    Application,
    /// The handler call that sent the message has received the error before it returned.
    Handler,
}

/// A failed batch whose errors the application can still receive.
pub struct FailedBatch {
    producer: Arc<ProducerFailures>,
    batch: u64,
    receipts: Vec<Receipt>, // by message
}

impl FailedBatch {
    pub fn is_handled(&self, index: usize) -> bool {
        self.receipts[index] == Receipt::Handler
    }

    /// Returns whether the batch belongs to a producer, and no flush will report it anymore.
    pub fn is_reported_by(&self, producer: &ProducerFailures) -> bool {
        std::ptr::eq(&*self.producer, producer)
            && !producer.client.0.lock().all.contains_key(&(producer.number, self.batch))
    }

    /// Notes that the application has received the error of a message.
    pub fn receive(&mut self, index: usize, receipt: Receipt) {
        let before = self.receipts[index];
        self.receipts[index] = before.max(receipt);
        let (mut entries, key) =
            (self.producer.client.0.lock(), (self.producer.number, self.batch));
        if before == Receipt::Missing
            && let Some(entry) = entries.all.get_mut(&key)
        {
            entry.count -= 1;
            if entry.count == 0 {
                entries.all.remove(&key);
            }
        }
    }
}

impl Drop for FailedBatch {
    fn drop(&mut self) {
        let ProducerFailures { client, number } = &*self.producer;
        client.0.lock().merge((*number, self.batch), (*number, 0));
    }
}

#[test]
fn dropped_batches_and_producers_share_one_entry() {
    let client = ClientFailures::default();
    for cause in 0..100 {
        let producer = Arc::new(client.add_producer());
        for _ in 0..3 {
            producer
                .add_batch(2, &ErrorKind::Invalid.because(cause))
                .receive(1, Receipt::Application);
        }
    }
    assert_eq!(client.0.lock().all.len(), 1);
    let text = client.report().unwrap_err().to_string();
    assert_eq!(text, "300 sends have failed; the first cause was 0");
}
