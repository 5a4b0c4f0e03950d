//! Reading and writing of payloads, as `docs/protocol/types.md` describes them. The generated modules
//! use nothing but this one. Whatever a broker sends is checked before memory is taken for it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::fmt;

const UVARINT_MAX: u64 = i32::MAX as u64;

/// An error for data that violates the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed(String);

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Malformed {}

/// A protocol structure that can be encoded and decoded.
pub trait Structure: Sized {
    /// Decodes the structure. Byte fields share memory with the input.
    fn read(r: &mut Reader) -> Result<Self, Malformed>;

    /// Encodes the structure and appends it to the output.
    fn write(&self, b: &mut BytesMut);
}

/// A structure that is the payload of a frame.
pub trait Message: Structure {
    /// The command number.
    const COMMAND: u8;
    /// The command version that this layout describes.
    const VERSION: u8;
    /// Whether the frame has the response bit set.
    const ANSWER: bool;
}

/// A message that expects a response.
pub trait Request: Message {
    /// The response type when the request succeeds.
    type Response: Message;
}

/// A decoder for protocol payloads. It validates each length before allocating memory.
#[derive(Debug)]
pub struct Reader {
    data: Bytes,
}

impl Reader {
    /// Creates a reader for a payload.
    pub fn new(data: Bytes) -> Self {
        Self { data }
    }

    fn take(&mut self, size: usize, field: &str) -> Result<Bytes, Malformed> {
        if size > self.data.len() {
            let left = self.data.len();
            return Err(Malformed(format!("{field} needs {size} bytes, but only {left} remain")));
        }
        Ok(self.data.split_to(size))
    }

    pub(crate) fn bool(&mut self, field: &str) -> Result<bool, Malformed> {
        match self.u8(field)? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(Malformed(format!("{field} is {other}: must be 0 or 1"))),
        }
    }

    pub(crate) fn u8(&mut self, field: &str) -> Result<u8, Malformed> {
        Ok(self.take(1, field)?.get_u8())
    }

    pub(crate) fn u16(&mut self, field: &str) -> Result<u16, Malformed> {
        Ok(self.take(2, field)?.get_u16())
    }

    pub(crate) fn i16(&mut self, field: &str) -> Result<i16, Malformed> {
        Ok(self.take(2, field)?.get_i16())
    }

    pub(crate) fn u32(&mut self, field: &str) -> Result<u32, Malformed> {
        Ok(self.take(4, field)?.get_u32())
    }

    pub(crate) fn i32(&mut self, field: &str) -> Result<i32, Malformed> {
        Ok(self.take(4, field)?.get_i32())
    }

    pub(crate) fn u64(&mut self, field: &str) -> Result<u64, Malformed> {
        Ok(self.take(8, field)?.get_u64())
    }

    pub(crate) fn i64(&mut self, field: &str) -> Result<i64, Malformed> {
        Ok(self.take(8, field)?.get_i64())
    }

    pub(crate) fn topic_id(&mut self, field: &str) -> Result<[u8; 16], Malformed> {
        let mut id = [0; 16];
        self.take(id.len(), field)?.copy_to_slice(&mut id);
        Ok(id)
    }

    fn uvarint(&mut self, field: &str) -> Result<usize, Malformed> {
        let mut value = 0;
        for shift in (0..=28).step_by(7) {
            let byte = self.u8(field)?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte == 0 && shift > 0 {
                return Err(Malformed(format!("{field}: varint is not minimally encoded")));
            }
            if byte < 0x80 && value <= UVARINT_MAX {
                return Ok(value as usize);
            }
        }
        Err(Malformed(format!("{field}: varint exceeds {UVARINT_MAX}")))
    }

    pub(crate) fn bytes(&mut self, field: &str) -> Result<Bytes, Malformed> {
        let size = self.uvarint(field)?;
        self.take(size, field)
    }

    pub(crate) fn string(&mut self, field: &str) -> Result<String, Malformed> {
        String::from_utf8(self.bytes(field)?.to_vec())
            .map_err(|_| Malformed(format!("{field} is not valid UTF-8")))
    }

    /// Reads a list whose items take at least so many bytes each.
    pub(crate) fn list<T>(
        &mut self,
        field: &str,
        least: usize,
        item: impl Fn(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        let count = self.uvarint(field)?;
        if count > self.data.len() / least {
            let left = self.data.len();
            return Err(Malformed(format!("{field}: {count} items do not fit in {left} bytes")));
        }
        (0..count).map(|_| item(self)).collect()
    }

    /// Calls known with each tagged field, and a reader of its value alone.
    pub(crate) fn tags(
        &mut self,
        owner: &str,
        mut known: impl FnMut(usize, &mut Self) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let mut least = 0;
        for _ in 0..self.uvarint(owner)? {
            let tag = self.uvarint(owner)?;
            if tag < least {
                return Err(Malformed(format!("{owner}: tag {tag} is out of order")));
            }
            least = tag + 1;
            let mut value = Self::new(self.bytes(owner)?);
            known(tag, &mut value)?;
            value.end(owner)?;
        }
        Ok(())
    }

    pub(crate) fn skip_tags(&mut self, owner: &str) -> Result<(), Malformed> {
        self.tags(owner, |_, value| {
            value.skip();
            Ok(())
        })
    }

    pub(crate) fn skip(&mut self) {
        self.data.clear();
    }

    pub(crate) fn rest(&mut self) -> Bytes {
        std::mem::take(&mut self.data)
    }

    /// Checks that no bytes remain after the last field.
    pub fn end(&self, what: &str) -> Result<(), Malformed> {
        match self.data.len() {
            0 => Ok(()),
            left => Err(Malformed(format!("{what}: {left} unexpected bytes after the last field"))),
        }
    }
}

/// What can be appended as it is: numbers of fixed size.
pub(crate) trait Number {
    fn put(self, b: &mut BytesMut);
}

macro_rules! numbers {
    ($($kind:ty: $put:ident),*) => {
        $(impl Number for $kind {
            fn put(self, b: &mut BytesMut) {
                b.$put(self);
            }
        })*
    };
}

numbers!(u8: put_u8, u16: put_u16, i16: put_i16, u32: put_u32, i32: put_i32, u64: put_u64, i64: put_i64);

/// How fields are appended.
pub(crate) trait Put {
    fn put_number(&mut self, value: impl Number);
    fn put_uvarint(&mut self, value: usize);
    fn put_sized(&mut self, value: &[u8]);
    fn put_list<T>(&mut self, values: &[T], item: impl Fn(&mut Self, &T));
    fn put_tags(&mut self, tags: &Tags);
    fn put_no_tags(&mut self);
}

impl Put for BytesMut {
    fn put_number(&mut self, value: impl Number) {
        value.put(self);
    }

    fn put_uvarint(&mut self, mut value: usize) {
        while value > 0x7f {
            self.put_u8((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.put_u8(value as u8);
    }

    fn put_sized(&mut self, value: &[u8]) {
        self.put_uvarint(value.len());
        self.put_slice(value);
    }

    fn put_list<T>(&mut self, values: &[T], item: impl Fn(&mut Self, &T)) {
        self.put_uvarint(values.len());
        values.iter().for_each(|value| item(self, value));
    }

    fn put_tags(&mut self, tags: &Tags) {
        self.put_uvarint(tags.count);
        self.put_slice(&tags.body);
    }

    fn put_no_tags(&mut self) {
        self.put_u8(0);
    }
}

/// Gathers tagged fields, whose count comes first.
#[derive(Default)]
pub(crate) struct Tags {
    body: BytesMut,
    count: usize,
}

impl Tags {
    pub(crate) fn add(&mut self, tag: usize, write: impl FnOnce(&mut BytesMut)) {
        let mut value = BytesMut::new();
        write(&mut value);
        self.body.put_uvarint(tag);
        self.body.put_sized(&value);
        self.count += 1;
    }
}

pub(crate) fn recode_as<M: Structure>(payload: Bytes) -> Result<Bytes, Malformed> {
    let mut r = Reader::new(payload);
    let message = M::read(&mut r)?;
    r.end("message")?;
    let mut b = BytesMut::new();
    message.write(&mut b);
    Ok(b.freeze())
}
