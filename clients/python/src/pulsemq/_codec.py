"""Compression of the records of a batch: docs/protocol/compression.md."""

import importlib
import zlib
from functools import cache
from typing import Any, Literal

from pulsemq._wire import Data, Malformed

Compression = Literal["none", "gzip", "snappy", "lz4", "zstd"]

NAMES = ("none", "gzip", "snappy", "lz4", "zstd")
NUMBERS: dict[str, int] = {name: number for number, name in enumerate(NAMES)}

# A few bytes can decompress to a very large number of them.
_DECOMPRESSED_MAX = 128 << 20
_ZSTD_WINDOW_LOG_MAX = 27

_XERIAL = b"\x82SNAPPY\x00"
_XERIAL_BLOCK_BYTES = 32 << 10


def _library(codec: str, module: str, package: str) -> Any:
    try:
        return importlib.import_module(module)
    except ImportError as e:
        raise ImportError(f"compression {codec} requires the {package} package") from e


@cache  # a failed import is slow
def _zstd() -> Any:
    """Return the zstandard package, or else the standard module, which a Python build may lack."""
    try:
        return importlib.import_module("zstandard")
    except ImportError:
        return _library("zstd", "compression.zstd", "zstandard")


def require(codec: str) -> None:
    """Refuse a codec that cannot be written, before records wait for it."""
    if codec not in NAMES:
        raise ValueError(f"compression is {codec!r}; it must be one of {', '.join(NAMES)}")
    compress(codec, b"")


def compress(codec: str, data: bytes) -> bytes:
    if codec == "gzip":
        c = zlib.compressobj(wbits=31)
        return c.compress(data) + c.flush()
    if codec == "snappy":
        snappy = _library(codec, "cramjam", "cramjam").snappy
        out = bytearray(_XERIAL + b"\0\0\0\1" * 2)
        for at in range(0, len(data), _XERIAL_BLOCK_BYTES):
            block = bytes(snappy.compress_raw(data[at : at + _XERIAL_BLOCK_BYTES]))
            out += len(block).to_bytes(4, "big") + block
        return bytes(out)
    if codec == "lz4":
        lz4 = _library(codec, "lz4.frame", "lz4")
        return bytes(
            lz4.compress(
                data, block_size=lz4.BLOCKSIZE_MAX64KB, block_linked=False, store_size=False
            )
        )
    if codec == "zstd":
        return bytes(_zstd().compress(data))
    return data


def decompress(codec: int, data: Data) -> bytes:
    """Unpack records. What does not hold together, or is too large, is Malformed."""
    if codec >= len(NAMES):
        raise Malformed(f"unknown compression codec {codec}")
    name = NAMES[codec]
    if name == "none":
        return bytes(data)
    if name == "snappy":
        return _snappy(bytes(data))
    if name == "gzip":
        return _members(bytes(data), lambda: zlib.decompressobj(wbits=31), zlib.error)
    if name == "lz4":
        lz4 = _library(name, "lz4.frame", "lz4")
        return _members(bytes(data), lz4.LZ4FrameDecompressor, RuntimeError)
    zstd = _zstd()
    if zstd.__name__ == "compression.zstd":
        options = {zstd.DecompressionParameter.window_log_max: _ZSTD_WINDOW_LOG_MAX}
        return _members(bytes(data), lambda: zstd.ZstdDecompressor(options=options), zstd.ZstdError)
    reader = zstd.ZstdDecompressor(max_window_size=1 << _ZSTD_WINDOW_LOG_MAX).stream_reader(
        bytes(data), read_across_frames=True
    )
    try:
        out = bytes(reader.read(_DECOMPRESSED_MAX + 1))
    except zstd.ZstdError as e:
        raise Malformed(f"zstd: {e}") from e
    return _bounded(out)


def _bounded[T: (bytes, bytearray)](data: T) -> T:
    if len(data) > _DECOMPRESSED_MAX:
        raise Malformed(f"a batch decompresses to more than {_DECOMPRESSED_MAX} bytes")
    return data


def _members(data: bytes, begin: Any, failure: type[Exception]) -> bytes:
    """Decompress one member after the other."""
    out = bytearray()
    while data:
        member = begin()
        try:
            out += member.decompress(data, _DECOMPRESSED_MAX + 1 - len(out))
        except failure as e:
            raise Malformed(str(e)) from e
        _bounded(out)
        if not member.eof:
            raise Malformed("compressed records are truncated")
        data = member.unused_data or b""
    return bytes(out)


def _snappy(data: bytes) -> bytes:
    if not data.startswith(_XERIAL):
        return _snappy_block(data)
    out = bytearray()
    at = len(_XERIAL) + 8  # behind two versions
    while at < len(data):
        size = int.from_bytes(data[at : at + 4], "big")
        at += 4
        if size > len(data) - at:
            raise Malformed("a snappy block is truncated")
        out += _snappy_block(data[at : at + size])
        _bounded(out)
        at += size
    return bytes(out)


def _snappy_block(data: bytes) -> bytes:
    """Decompress one block: literals and copies of what came before."""
    size = shift = at = 0
    out = bytearray()
    try:
        while True:
            byte = data[at]
            at += 1
            size |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                break
        if size > _DECOMPRESSED_MAX:
            raise Malformed(f"a snappy block declares {size} bytes")
        while at < len(data):
            tag = data[at]
            at += 1
            if tag & 3 == 0:
                length = tag >> 2
                if length >= 60:
                    more = length - 59
                    length = int.from_bytes(data[at : at + more], "little")
                    at += more
                out += data[at : at + length + 1]
                at += length + 1
                continue
            if tag & 3 == 1:
                length, back = (tag >> 2 & 7) + 4, tag >> 5 << 8 | data[at]
                at += 1
            else:
                width = 2 if tag & 3 == 2 else 4
                length, back = (tag >> 2) + 1, int.from_bytes(data[at : at + width], "little")
                at += width
            if back == 0 or back > len(out) or len(out) + length > size:
                raise Malformed("a snappy copy points outside its block")
            start = len(out) - back
            while length > 0:  # a copy may read what it writes
                piece = out[start : start + length]
                out += piece
                length -= len(piece)
    except IndexError as e:
        raise Malformed("a snappy block is truncated") from e
    if len(out) != size:
        raise Malformed(f"a snappy block has {len(out)} bytes but declares {size}")
    return bytes(out)
