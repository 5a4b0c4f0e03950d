//! Compression of the records of a batch: `docs/protocol/compression.md`.

use std::io::{self, Read, Write};

use bytes::{BufMut, Bytes};
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

/// A few bytes can decompress to a very large number of them.
const DECOMPRESSED_MAX: usize = 128 << 20;

const XERIAL_HEAD: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const XERIAL_BLOCK_BYTES: usize = 32 << 10;

/// The compression codec of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs)]
pub enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    #[cfg(feature = "zstd")]
    Zstd,
}

pub fn compress(codec: Compression, data: &Bytes) -> io::Result<Bytes> {
    let mut out = Vec::new();
    match codec {
        Compression::None => return Ok(data.clone()),
        Compression::Gzip => {
            flate2::bufread::GzEncoder::new(&data[..], Default::default()).read_to_end(&mut out)?;
        }
        Compression::Snappy => {
            out.put_slice(XERIAL_HEAD);
            let mut encoder = snap::raw::Encoder::new();
            for plain in data.chunks(XERIAL_BLOCK_BYTES) {
                let block = encoder.compress_vec(plain)?;
                out.put_u32(block.len() as u32);
                out.put_slice(&block);
            }
        }
        Compression::Lz4 => {
            let frame = FrameInfo::new().block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(frame, &mut out);
            encoder.write_all(data)?;
            encoder.finish()?;
        }
        #[cfg(feature = "zstd")]
        Compression::Zstd => out = zstd::bulk::compress(data, 0)?,
    }
    Ok(out.into())
}

pub fn decompress(codec: u16, data: &Bytes) -> io::Result<Bytes> {
    let (mut out, mut rest) = (Vec::new(), &data[..]);
    match codec {
        0 => return Ok(data.clone()),
        1 => drain(flate2::bufread::MultiGzDecoder::new(rest), &mut out)?,
        2 if rest.starts_with(&XERIAL_HEAD[..8]) => {
            rest = rest.get(XERIAL_HEAD.len()..).unwrap_or_default();
            while let Some((size, after)) = rest.split_first_chunk() {
                let parts = after.split_at_checked(u32::from_be_bytes(*size) as usize);
                let block;
                (block, rest) = parts.ok_or(io::ErrorKind::UnexpectedEof)?;
                snappy_block(block, &mut out)?;
            }
        }
        2 => snappy_block(rest, &mut out)?,
        3 => {
            while !rest.is_empty() {
                drain(FrameDecoder::new(&mut rest), &mut out)?;
            }
        }
        #[cfg(feature = "zstd")]
        4 => drain(zstd::Decoder::with_buffer(rest)?, &mut out)?,
        #[cfg(not(feature = "zstd"))]
        4 => return Err(io::Error::other("reading zstd requires the `zstd` feature")),
        _ => return Err(io::Error::other(format!("compression codec {codec} is unknown"))),
    }
    Ok(out.into())
}

fn bounded(size: usize) -> io::Result<()> {
    if size > DECOMPRESSED_MAX {
        return Err(io::Error::other(format!(
            "the decompressed size exceeds {DECOMPRESSED_MAX} bytes"
        )));
    }
    Ok(())
}

fn drain(reader: impl Read, out: &mut Vec<u8>) -> io::Result<()> {
    reader.take((DECOMPRESSED_MAX + 1 - out.len()) as u64).read_to_end(out)?;
    bounded(out.len())
}

fn snappy_block(block: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    bounded(out.len().saturating_add(snap::raw::decompress_len(block)?))?;
    out.extend(snap::raw::Decoder::new().decompress_vec(block)?);
    Ok(())
}
