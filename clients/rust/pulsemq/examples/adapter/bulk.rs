//! The verbs that read many messages and measure memory.

use std::alloc::System;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::time::Duration;

use cap::Cap;
use pulsemq::{Record, Result};
use tokio::time::{Instant, timeout, timeout_at};

use crate::fields::Fields;
use crate::reads::Reads;
use crate::{CLOSED, list};

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);
static MARK: AtomicIsize = AtomicIsize::new(0);

pub fn mark_memory() {
    MARK.store(HEAP.allocated() as isize, Ordering::Relaxed);
}

pub fn retained_memory() -> String {
    format!("bytes={}", HEAP.allocated() as isize - MARK.load(Ordering::Relaxed))
}

#[derive(Default)]
struct Summary {
    count: usize,
    bytes: usize,
    runs: Vec<(u32, i64, i64)>, // partition, first offset and count
}

impl Summary {
    fn add(&mut self, record: Record) {
        self.count += 1;
        self.bytes += record.value.map_or(0, |value| value.len());
        match self.runs.last_mut() {
            Some((partition, first, count))
                if *partition == record.partition && *first + *count == record.offset =>
            {
                *count += 1;
            }
            _ => self.runs.push((record.partition, record.offset, 1)),
        }
    }

    fn fields(&self) -> String {
        let runs = self.runs.iter().map(|(p, first, count)| format!("{p}:{first}:{count}"));
        format!("count={} bytes={} {}", self.count, self.bytes, list("runs", runs))
    }
}

pub async fn take(reads: &Reads, count: usize, f: &Fields) -> Result<String> {
    let mut summary = Summary::default();
    while summary.count < count {
        let Some(record) = reads.recv(f).await else { return Ok(CLOSED.into()) };
        summary.add(record?);
    }
    Ok(summary.fields())
}

/// Collects a batch as a bulk writer does. Without a wait, or in a group's default mode, a poll is
/// one `recv`.
pub async fn poll(reads: &Reads, f: &Fields) -> Result<String> {
    let Some(wait) = f.time("wait") else { return take(reads, 1, f).await };
    let mut summary = Summary::default();
    match timeout(wait, reads.recv(f)).await {
        Ok(Some(first)) => summary.add(first?),
        Ok(None) => return Ok(CLOSED.into()),
        Err(_) => return Ok(summary.fields()),
    }
    let deadline = Instant::now() + Duration::from_millis(10);
    while summary.count < 500
        && !reads.acks_each_read
        && let Ok(Some(record)) = timeout_at(deadline, reads.recv(f)).await
    {
        summary.add(record?);
    }
    Ok(summary.fields())
}
