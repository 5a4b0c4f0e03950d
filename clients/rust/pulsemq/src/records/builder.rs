//! Writing record batches: `docs/protocol/record-batch.md`.

use bytes::{BufMut, Bytes};

use super::batch::{CRC_FROM, HEADER_BYTES, LENGTH_FROM};
use super::{Compression, Message, attributes, codec};

const HAS_ATTRIBUTES: u16 = 0x4000;

/// By which a broker knows a batch that it has stored.
#[derive(Clone, Copy, Default)]
pub struct Numbers {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub sequence: i32,
}

/// Gathers records as the bytes of a batch. Once it is sealed it takes no more.
#[derive(Clone, Default)]
pub struct Builder {
    pub count: usize,
    pub has_attributes: bool,
    open: Vec<u8>,
    sealed: Bytes,
    base_time: i64,
    max_time: i64,
}

fn zigzag(n: i64) -> u64 {
    ((n << 1) ^ (n >> 63)) as u64
}

fn varint_bytes(n: i64) -> usize {
    (zigzag(n) | 1).ilog2() as usize / 7 + 1
}

fn sized_bytes(data: Option<&[u8]>) -> usize {
    data.map_or(1, |data| varint_bytes(data.len() as i64) + data.len())
}

impl Builder {
    pub fn with_capacity(bytes: usize) -> Self {
        Self { open: Vec::with_capacity(bytes), ..Self::default() }
    }

    pub fn size(&self) -> usize {
        HEADER_BYTES + self.open.len() + self.sealed.len()
    }

    pub fn is_open(&self) -> bool {
        self.sealed.is_empty()
    }

    /// Adds a record unless it does not fit. The first one always does.
    pub fn add(&mut self, m: &Message<'_>, bytes_max: usize) -> bool {
        let time = m.timestamp.unwrap_or_default();
        if self.count == 0 {
            (self.base_time, self.max_time) = (time, time);
        }
        let (delta, index) = (time.wrapping_sub(self.base_time), self.count as i64);
        let headers = m.headers.iter().flat_map(|(k, v)| [Some(k.as_bytes()), v.as_deref()]);
        let mut body = 1 + varint_bytes(delta) + varint_bytes(index);
        body += sized_bytes(m.key) + sized_bytes(m.value) + varint_bytes(m.headers.len() as i64);
        body += headers.clone().map(sized_bytes).sum::<usize>();
        if self.count > 0 && self.size() + varint_bytes(body as i64) + body > bytes_max {
            return false;
        }
        for n in [body as i64, 0, delta, index] {
            self.varint(n);
        }
        self.sized(m.key);
        self.sized(m.value);
        self.varint(m.headers.len() as i64);
        headers.for_each(|part| self.sized(part));
        self.max_time = self.max_time.max(time);
        self.has_attributes |= m.headers.iter().any(|h| attributes::NAMES.contains(&h.0.as_str()));
        self.count += 1;
        true
    }

    fn varint(&mut self, n: i64) {
        let mut rest = zigzag(n);
        while rest >= 0x80 {
            self.open.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.open.push(rest as u8);
    }

    fn sized(&mut self, data: Option<&[u8]>) {
        self.varint(data.map_or(-1, |data| data.len() as i64));
        self.open.extend_from_slice(data.unwrap_or_default());
    }

    /// Gives a copy that shares the bytes, to be built where no lock is held.
    pub fn seal(&mut self) -> Self {
        if self.is_open() {
            self.sealed = std::mem::take(&mut self.open).into();
        }
        self.clone()
    }

    /// Makes the batch of what is sealed.
    pub fn build(&self, compression: Compression, numbers: Numbers) -> Bytes {
        let compression = if self.has_attributes { Compression::None } else { compression };
        let (compression, area) = match codec::compress(compression, &self.sealed) {
            Ok(packed) if packed.len() < self.sealed.len() => (compression, packed),
            _ => (Compression::None, self.sealed.clone()),
        };
        let mut b = Vec::with_capacity(HEADER_BYTES + area.len());
        b.put_i64(0); // the broker sets base offset and leader epoch
        b.put_u32((HEADER_BYTES + area.len() - LENGTH_FROM) as u32);
        b.put_i32(-1);
        b.put_u8(2);
        b.put_u32(0);
        b.put_u16(if self.has_attributes { HAS_ATTRIBUTES } else { compression as u16 });
        b.put_i32(self.count as i32 - 1);
        b.put_i64(self.base_time);
        b.put_i64(self.max_time);
        b.put_i64(numbers.producer_id);
        b.put_i16(numbers.producer_epoch);
        b.put_i32(numbers.sequence);
        b.put_i32(self.count as i32);
        b.put_slice(&area);
        let crc = crc32c::crc32c(&b[CRC_FROM..]);
        b[CRC_FROM - 4..CRC_FROM].copy_from_slice(&crc.to_be_bytes());
        b.into()
    }
}
