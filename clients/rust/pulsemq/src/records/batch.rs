//! Reading record batches: `docs/protocol/record-batch.md`.

use std::ops::Range;

use bytes::{Buf, Bytes};

use super::{Record, TopicPartition, codec};
use crate::{ErrorKind, Result};

pub const HEADER_BYTES: usize = 61;
/// Where the bytes begin that the length counts, and those that the checksum covers.
pub const LENGTH_FROM: usize = 12;
pub const CRC_FROM: usize = 21;

const MAGIC_AT: usize = 16;
const LAST_DELTA_AT: usize = 23;
const APPEND_TIME: u16 = 8;

/// Limits the memory that a malformed header count can reserve.
const RESERVED_HEADERS_MAX: usize = 64;

/// A batch whose checksum is right.
pub struct Batch {
    pub next: i64,
    pub epoch: i32,
    base: i64,
    attributes: u16,
    base_time: i64,
    max_time: i64,
    count: u32,
    area: Bytes,
}

impl Batch {
    /// Takes the batches of an answer apart.
    pub fn split(mut rest: Bytes) -> Result<Vec<Self>> {
        Self::verify(&rest)?;
        Ok(std::iter::from_fn(|| Self::take_verified(&mut rest)).collect())
    }

    /// Checks the lengths and checksums of batches. Returns where the last batch starts, and the
    /// size of the largest one.
    pub fn verify(data: &[u8]) -> Result<(usize, usize)> {
        let (mut start, mut last_start, mut largest) = (0, 0, 0);
        while start < data.len() {
            let corrupt = || ErrorKind::Unreadable.because("a batch is truncated or corrupt");
            let size = verified_size(&data[start..]).ok_or_else(corrupt)?;
            (last_start, largest) = (start, largest.max(size));
            start += size;
        }
        Ok((last_start, largest))
    }

    pub fn size(&self) -> usize {
        HEADER_BYTES + self.area.len()
    }

    /// Returns whether the batch only stands for a gap, such as a transaction marker.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Takes the first batch of data that has passed `verify`.
    pub fn take_verified(rest: &mut Bytes) -> Option<Self> {
        let mut h = rest.get(..HEADER_BYTES)?;
        let (base, end) = (h.get_i64(), LENGTH_FROM.checked_add(h.get_u32() as usize)?);
        let epoch = h.get_i32();
        h.advance(1 + 4); // the magic byte and the checksum
        let (attributes, next) = (h.get_u16(), base.checked_add(i64::from(h.get_i32()) + 1)?);
        let (base_time, max_time) = (h.get_i64(), h.get_i64());
        h.advance(8 + 2 + 4); // the producer's id, epoch and sequence
        let (count, area) = (h.get_u32(), rest.split_to(end).split_off(HEADER_BYTES));
        Some(Self { next, epoch, base, attributes, base_time, max_time, count, area })
    }

    pub fn records(&self, of: &TopicPartition) -> Result<Vec<Record>> {
        let unreadable = |why: &str| {
            ErrorKind::Unreadable
                .because(format!("{why}; cannot read the batch at offset {}", self.base))
        };
        let area = codec::decompress(self.attributes & 7, &self.area)
            .map_err(|e| unreadable(&e.to_string()))?;
        let mut cursor = Cursor { area, at: 0 };
        let mut records = Vec::with_capacity(self.count.min(8192) as usize);
        records.extend((0..self.count).map_while(|_| self.record(&mut cursor, of)));
        if records.len() != self.count as usize || cursor.at != cursor.area.len() {
            return Err(unreadable("the records are malformed"));
        }
        Ok(records)
    }

    fn record(&self, r: &mut Cursor, of: &TopicPartition) -> Option<Record> {
        let end = usize::try_from(r.varint()?).ok()?.checked_add(r.at)?;
        r.at += 1; // attributes
        let created = self.base_time.wrapping_add(r.varint()?);
        let mut record = Record {
            topic: of.topic.clone(),
            partition: of.partition,
            timestamp: if self.attributes & APPEND_TIME == 0 { created } else { self.max_time },
            offset: self.base.checked_add(r.varint()?)?,
            key: r.bytes()?,
            value: r.bytes()?,
            headers: Vec::new(),
        };
        let count = usize::try_from(r.varint()?).unwrap_or(0);
        record.headers.reserve_exact(count.min(RESERVED_HEADERS_MAX));
        for _ in 0..count {
            record.headers.push((r.text()?, r.bytes()?));
        }
        (r.at == end).then_some(record)
    }
}

/// Returns the size of the first batch, unless it is truncated or corrupt.
fn verified_size(data: &[u8]) -> Option<usize> {
    let field = |at: usize| data.get(at..)?.first_chunk().copied().map(u32::from_be_bytes);
    let size = LENGTH_FROM.checked_add(field(LENGTH_FROM - 4)? as usize)?;
    let base = i64::from_be_bytes(*data.first_chunk()?);
    base.checked_add(i64::from(field(LAST_DELTA_AT)? as i32) + 1)?;
    let intact = crc32c::crc32c(data.get(CRC_FROM..size)?) == field(CRC_FROM - 4)?;
    (size >= HEADER_BYTES && data[MAGIC_AT] == 2 && intact).then_some(size)
}

/// Its methods give `None` when the bytes do not hold what is asked for.
struct Cursor {
    area: Bytes,
    at: usize,
}

impl Cursor {
    fn varint(&mut self) -> Option<i64> {
        let mut n = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.area.get(self.at)?;
            self.at += 1;
            n |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((n >> 1) as i64 ^ -((n & 1) as i64));
            }
        }
        None
    }

    /// Skips a field that starts with its size, and returns its range unless it is null.
    fn field(&mut self) -> Option<Option<Range<usize>>> {
        let Ok(size) = usize::try_from(self.varint()?) else { return Some(None) };
        self.at = self.at.checked_add(size).filter(|end| *end <= self.area.len())?;
        Some(Some(self.at - size..self.at))
    }

    fn bytes(&mut self) -> Option<Option<Bytes>> {
        Some(self.field()?.map(|range| self.area.slice(range)))
    }

    fn text(&mut self) -> Option<String> {
        let range = self.field()??;
        Some(String::from_utf8_lossy(&self.area[range]).into())
    }
}
