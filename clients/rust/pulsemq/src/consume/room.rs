//! The limits on how far a consumer reads ahead.

use std::collections::VecDeque;
use std::sync::Arc;

use super::delivering::Credit;
use crate::error::require;
use crate::waiting::Watched;
use crate::{ConsumerOptions, Result};

const FETCHES_MAX: usize = 64;

/// The memory that a buffered response or push uses besides its batches, approximately.
pub const OVERHEAD_BYTES: usize = 192;

/// Until a batch has arrived, a fetch reserves the broker's default limit for one.
const UNKNOWN_BATCH_BYTES: usize = 1 << 20;

/// A consumer's buffer. Fetches wait in order for space. Pushes overdraw it instead, so that they
/// are not downloaded twice, and their credit is withheld for as long as they do.
pub struct Room {
    usage: Arc<Watched<Usage>>,
    line: tokio::sync::Mutex<()>,
    buffer_bytes: usize,
    fetch_bytes: usize,
}

#[derive(Default)]
struct Usage {
    used: usize,
    reserved: usize,
    fetches: usize,
    batch_bytes: Option<usize>, // of the largest recent batch
    withhold_above: usize,
    withheld: VecDeque<(Credit, usize)>, // with the space of each push; bounded by the credit
    withheld_bytes: usize,
}

/// Buffer space for one fetch in flight, until this is dropped.
pub struct Reservation<'a>(&'a Watched<Usage>, usize);

/// Buffer space that is in use until this is dropped.
pub struct Space(Arc<Watched<Usage>>, usize);

impl Room {
    pub fn new(options: &ConsumerOptions) -> Result<Self> {
        let (buffer_bytes, fetch_bytes) =
            (options.buffer_bytes as usize, options.fetch_bytes as usize);
        require(
            (1..=buffer_bytes).contains(&fetch_bytes),
            "fetch_bytes must be between 1 and buffer_bytes",
        )?;
        let usage = Arc::<Watched<Usage>>::default();
        // In push mode, the other half of the buffer is the subscription's credit.
        usage.lock().withhold_above = if options.push { buffer_bytes / 2 } else { buffer_bytes };
        Ok(Self { usage, line: Default::default(), buffer_bytes, fetch_bytes })
    }

    /// Waits for a fetch's turn. Fetches leave half of the buffer for them.
    pub async fn reserve(&self) -> Reservation<'_> {
        let reserved_max = self.buffer_bytes / 2;
        let _turn = self.line.lock().await;
        let reserved = self.usage.wait(|usage| {
            let mut size = self.response_bytes(usage);
            if usage.batch_bytes.is_none() {
                size = size.max(UNKNOWN_BATCH_BYTES.min(reserved_max));
            }
            let has_slot = usage.fetches == 0
                || (usage.fetches < FETCHES_MAX && usage.reserved + size <= reserved_max);
            (has_slot && size <= self.free(usage)).then(|| {
                usage.fetches += 1;
                usage.reserved += size;
                size
            })
        });
        Reservation(&self.usage, reserved.await)
    }

    /// A response has at least one batch, however few bytes were requested.
    fn response_bytes(&self, usage: &Usage) -> usize {
        usage.batch_bytes.unwrap_or(0).clamp(self.fetch_bytes, self.buffer_bytes)
    }

    fn free(&self, usage: &Usage) -> usize {
        self.buffer_bytes.saturating_sub(usage.used + usage.reserved)
    }

    /// Returns whether the buffered data alone leaves no space for a fetch.
    pub fn blocks_fetches(&self) -> bool {
        let usage = self.usage.lock();
        usage.used + self.response_bytes(&usage) > self.buffer_bytes
    }

    pub fn blocks_pushes(&self) -> bool {
        self.usage.lock().used >= self.buffer_bytes
    }

    /// Returns whether a push fits without taking the space that a waiting fetch needs.
    pub fn fits(&self, bytes: usize) -> bool {
        let (fetch_waits, usage) = (self.line.try_lock().is_err(), self.usage.lock());
        let awaited = if fetch_waits { self.response_bytes(&usage) } else { 0 };
        bytes + awaited <= self.free(&usage)
    }

    /// Returns whether arriving data must be dropped, because the buffer is overdrawn by half.
    pub fn overflows(&self) -> bool {
        self.usage.lock().used.saturating_sub(self.buffer_bytes) > self.buffer_bytes / 2
    }

    pub fn note_batch(&self, bytes: usize) {
        let recent = &mut self.usage.lock().batch_bytes;
        *recent = Some(bytes.max(recent.unwrap_or(0) / 8 * 7));
    }

    /// Takes space, even if none is free.
    pub fn take(&self, bytes: usize, credit: Option<Credit>) -> Space {
        let mut usage = self.usage.lock();
        usage.used += bytes;
        if let Some(credit) = credit {
            usage.withheld.push_back((credit, bytes));
            usage.withheld_bytes += bytes;
            usage.return_credit();
        }
        Space(self.usage.clone(), bytes)
    }
}

impl Usage {
    fn return_credit(&mut self) {
        while self.withheld_bytes > self.used.saturating_sub(self.withhold_above)
            && let Some((_credit, bytes)) = self.withheld.pop_front()
        {
            self.withheld_bytes -= bytes;
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.0.update(|usage| {
            usage.fetches -= 1;
            usage.reserved -= self.1;
        });
    }
}

impl Drop for Space {
    fn drop(&mut self) {
        self.0.update(|usage| {
            usage.used -= self.1;
            usage.return_credit();
        });
    }
}
