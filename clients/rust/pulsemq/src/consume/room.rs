//! The limits on how far a consumer reads ahead.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::error::require;
use crate::waiting::Watched;
use crate::{ConsumerOptions, Result};

const FETCHES_MAX: u32 = 64;

/// The memory that a buffered response or push uses besides its batches, approximately.
const OVERHEAD_BYTES: usize = 512;

/// A consumer's buffer and its fetch slots. Fetches wait for them in order, and pushes never wait.
pub struct Room {
    bytes: Arc<Semaphore>,
    slots: Semaphore,
    buffer_bytes: usize,
    fetch_bytes: usize,
}

/// A slot and buffer space for one fetch.
pub struct Reservation<'a> {
    _slot: SemaphorePermit<'a>,
    bytes: OwnedSemaphorePermit,
}

impl Room {
    pub fn new(options: &ConsumerOptions) -> Result<Self> {
        let fetches = options.buffer_bytes.checked_div(options.fetch_bytes).unwrap_or(0);
        require(fetches > 0, "fetch_bytes must be between 1 and buffer_bytes")?;
        let buffer_bytes = Semaphore::MAX_PERMITS.min(options.buffer_bytes as usize);
        Ok(Self {
            bytes: Semaphore::new(buffer_bytes).into(),
            slots: Semaphore::new(fetches.clamp(2, FETCHES_MAX) as usize),
            buffer_bytes,
            fetch_bytes: buffer_bytes.min(options.fetch_bytes as usize),
        })
    }

    /// Waits for a fetch's turn. If pushes are expected, it takes two slots, so that fetches leave
    /// half of the buffer for them. Otherwise dropped pushes would keep causing more fetches.
    pub async fn reserve(&self, expect_pushes: bool) -> Reservation<'_> {
        let open = "the semaphores are never closed";
        let _slot = self.slots.acquire_many(if expect_pushes { 2 } else { 1 }).await.expect(open);
        let bytes = self.bytes.clone().acquire_many_owned(self.fetch_bytes as u32).await;
        Reservation { _slot, bytes: bytes.expect(open) }
    }

    /// Returns whether another fetch would have to wait.
    pub fn is_full(&self) -> bool {
        self.slots.available_permits() == 0 || self.bytes.available_permits() < self.fetch_bytes
    }

    /// Takes space for a push if it fits or the buffer is empty.
    pub fn admit(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let needed = self.buffer_bytes.min(bytes + OVERHEAD_BYTES);
        self.bytes.clone().try_acquire_many_owned(needed as u32).ok()
    }
}

impl Reservation<'_> {
    /// Frees the slot, and the space that a response of this size does not need.
    pub fn keep(mut self, bytes: usize) -> OwnedSemaphorePermit {
        self.bytes.split(bytes + OVERHEAD_BYTES).unwrap_or(self.bytes)
    }
}

/// Counts bytes in a partition's backlog until this is dropped.
pub struct Backlogged(Arc<Watched<usize>>, usize);

impl Backlogged {
    pub fn new(backlog: &Arc<Watched<usize>>, bytes: usize) -> Self {
        *backlog.lock() += bytes;
        Self(backlog.clone(), bytes)
    }
}

impl Drop for Backlogged {
    fn drop(&mut self) {
        self.0.update(|backlog| *backlog -= self.1);
    }
}
