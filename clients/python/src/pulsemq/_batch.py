"""Record batches: docs/protocol/record-batch.md."""

from collections.abc import Iterator, Sequence
from functools import cache
from itertools import repeat, starmap
from operator import itemgetter
from struct import Struct
from typing import cast

from pulsemq import _attributes, _codec
from pulsemq._layout import FIRST_BYTES, LAST_BYTES, Columns, read_columns
from pulsemq._row import Row
from pulsemq._wire import Data, Malformed
from pulsemq.record import Header, Record

try:
    from crc32c import crc32c as crc32c
except ImportError:  # a thousand times slower, and always there
    _TABLE = []
    for _byte in range(256):
        for _ in range(8):
            _byte = _byte >> 1 ^ (0x82F63B78 if _byte & 1 else 0)
        _TABLE.append(_byte)

    def crc32c(data: Data, value: int = 0) -> int:  # type: ignore[misc]
        value ^= 0xFFFFFFFF
        for byte in bytes(data):
            value = _TABLE[(value ^ byte) & 0xFF] ^ value >> 8
        return value ^ 0xFFFFFFFF


HEADER_BYTES = 61
_HEAD = Struct(">qiibI")  # base offset, length, leader epoch, magic, crc
_BODY = Struct(">HiqqqhiI")  # from the attributes to the record count
_TO_VERIFY = Struct(">qiibI2xi")  # the head and the last offset delta
_TO_DECODE = Struct(">q4xi5xHiqq14xI")  # the header without its length, magic, crc and producer
_CRC_FROM = 21
_LENGTH_FROM = 12
_APPEND_TIME = 8
_HAS_ATTRIBUTES = 0x4000
_NULL = 1  # the length -1

# Reading by column costs more than it saves unless this many records are left.
_RUN_MIN = 64


def _encode_varint(n: int) -> bytes:
    n = n << 1 ^ n >> 63
    out = bytearray()
    while n > 0x7F:
        out.append(n & 0x7F | 0x80)
        n >>= 7
    out.append(n)
    return bytes(out)


# Most varints are small. Negative ones are at the end, where Python looks for them.
_SMALL = 1 << 13
_VARINTS = [_encode_varint(n) for n in (*range(_SMALL), *range(-_SMALL, 0))]

# A plain record's index, timestamp delta and value size are in range(PLAIN_MAX).
PLAIN_MAX = _SMALL
PLAIN_OVERHEAD = 12
_INDEXES_WITHOUT_KEY = [index + _VARINTS[-1] for index in _VARINTS[:PLAIN_MAX]]

# The value and the width of a varint by its first two bytes; None if it is longer.
_SHORT: list[list[tuple[int, int] | None]] = [[None] * 256 for _ in range(256)]
for _n in range(-_SMALL, _SMALL):
    match tuple(_VARINTS[_n]):
        case (_only,):
            _SHORT[_only] = [(_n, 1)] * 256
        case (_first, _second):
            _SHORT[_first][_second] = (_n, 2)

# The value of a varint from 1 to 63 by its only byte; 0 for the first byte of any other.
_TINY = [first >> 1 if first < 0x80 and not first & 1 else 0 for first in range(256)]


def _varint(n: int) -> bytes:
    return _VARINTS[n] if -_SMALL <= n < _SMALL else _encode_varint(n)


def _sized(data: bytes | None) -> bytes:
    if data is None:
        return _VARINTS[-1]
    size = len(data)
    return (_VARINTS[size] if size < _SMALL else _encode_varint(size)) + data


@cache
def _lengths(overhead: int) -> list[bytes]:
    """Return a record's encoded length by its value's size, given the size of its other fields."""
    return [_varint(overhead + len(_VARINTS[size]) + size) for size in range(PLAIN_MAX)]


class Builder:
    """Encodes records as a batch.

    A plain record has only a value, and the timestamp of the record before it. Encoding many of
    them at once is several times faster than add. A caller may therefore append a value to plain
    and update count and size itself, within the limits of PLAIN_MAX.
    """

    def __init__(self) -> None:
        self._area = bytearray()
        self.plain: list[bytes] = []
        self.has_attributes = False
        self.size = 0  # of the records; a plain one counts as its value plus PLAIN_OVERHEAD
        self.count = self._base_time = self._latest = 0
        self._time_delta = b""  # of the last record

    def add(
        self,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[Header],
        bytes_max: int,
    ) -> int:
        """Add a record and return its size; 0 when it does not fit. The first one always does."""
        if self.plain:
            self._encode_plain()
        count, tail = self.count, b"\0"
        if not count:
            self._base_time = self._latest = timestamp
        if headers:
            pairs = [_sized(name.encode()) + _sized(content) for name, content in headers]
            tail = _varint(len(pairs)) + b"".join(pairs)
        # Calls are what costs here, so the usual numbers are looked up in place.
        delta, size = timestamp - self._base_time, -1 if value is None else len(value)
        key_size = -1 if key is None else len(key)
        time_delta = _VARINTS[delta] if 0 <= delta < _SMALL else _varint(delta)
        body = b"".join(
            (
                b"\0",
                time_delta,
                _VARINTS[count] if count < _SMALL else _varint(count),
                _VARINTS[key_size] if key_size < _SMALL else _varint(key_size),
                key or b"",
                _VARINTS[size] if size < _SMALL else _varint(size),
                value or b"",
                tail,
            )
        )
        size = len(body)
        length, area = _VARINTS[size] if size < _SMALL else _varint(size), self._area
        size += len(length)
        if count and HEADER_BYTES + self.size + size > bytes_max:
            return 0
        area += length
        area += body
        self.size += size
        self._time_delta = time_delta
        if headers and not self.has_attributes:
            self.has_attributes = not _attributes.FLAGGED.isdisjoint(dict(headers))
        self.count = count + 1
        if timestamp > self._latest:
            self._latest = timestamp
        return size

    def takes_plain(self) -> bool:
        """Return whether the last record's timestamp delta fits in PLAIN_OVERHEAD."""
        return len(self._time_delta) <= 2

    def _encode_plain(self) -> None:
        """Encode the plain records field by field, which keeps the loops out of the interpreter."""
        while self.plain:
            first = self.count - len(self.plain)
            # From index 64, an offset delta takes two bytes, which changes the record's length.
            # Joining many more than 256 records at once needs a slow, large allocation.
            values = self.plain[: 64 - first if first < 64 else 256]
            del self.plain[: len(values)]
            lengths = _lengths(len(self._time_delta) + len(_VARINTS[first]) + 3)
            sizes = list(map(len, values))
            if sizes == sizes[:1] * len(sizes):
                self._encode_same_size(first, values, lengths[sizes[0]])
                continue
            by_size = itemgetter(0, *sizes)  # the 0 makes it return a tuple
            # length, attributes and timestamp, offset and key, size, value, header count
            fields = [b"", b"\0" + self._time_delta, b"", b"", b"", b"\0"] * len(values)
            fields[0::6] = by_size(lengths)[1:]
            fields[2::6] = _INDEXES_WITHOUT_KEY[first : first + len(values)]
            fields[3::6] = by_size(_VARINTS)[1:]
            fields[4::6] = values
            self._area += b"".join(fields)

    def _encode_same_size(self, first: int, values: list[bytes], length: bytes) -> None:
        """Give every value the first record's fields, and then correct the offset deltas."""
        area, size, indexes = self._area, len(values[0]), slice(first, first + len(values))
        head = length + b"\0" + self._time_delta
        at = len(area) + len(head)
        head += _INDEXES_WITHOUT_KEY[first] + _VARINTS[size]
        area += head
        area += (b"\0" + head).join(values)
        area += b"\0"
        step = len(head) + size + 1
        area[at::step] = FIRST_BYTES[indexes]
        if first >= 64:
            area[at + 1 :: step] = LAST_BYTES[indexes]

    def build(self, compression: str, producer: tuple[int, int, int] = (-1, -1, -1)) -> bytes:
        """Make the batch. producer is its id, its epoch, and the sequence of the first record."""
        if self.plain:
            self._encode_plain()
        packed: bytes | bytearray = self._area
        flags = 0
        if self.has_attributes:
            flags = _HAS_ATTRIBUTES
        elif compression != "none":
            smaller = _codec.compress(compression, bytes(packed))
            if len(smaller) < len(packed):
                packed, flags = smaller, _codec.NUMBERS[compression]
        times = self._base_time, self._latest
        body = _BODY.pack(flags, self.count - 1, *times, *producer, self.count)
        length = HEADER_BYTES + len(packed) - _LENGTH_FROM
        return _HEAD.pack(0, length, -1, 2, crc32c(packed, crc32c(body))) + body + packed

    def records(self) -> list[Record]:
        return Batch(memoryview(self.build("none"))).records("", 0)


class Batch:
    """A batch that came from a broker."""

    __slots__ = (
        "_attributes",
        "_base_time",
        "_records",
        "_times",
        "base",
        "count",
        "epoch",
        "next",
    )

    def __init__(self, data: memoryview) -> None:
        self.base, self.epoch, self._attributes, last, self._base_time, self._times, self.count = (
            _TO_DECODE.unpack_from(data)
        )
        self.next = self.base + last + 1
        self._records = data[HEADER_BYTES:]

    def records(self, topic: str, partition: int) -> list[Record]:
        """Unpack the records, in the order of their offsets."""
        return cast(list[Record], self.rows(topic, partition, named=True))

    def rows(self, topic: str, partition: int, *, named: bool = False) -> list[Row]:
        """Unpack the records as plain tuples, or with named as instances of Record."""
        area = _codec.decompress(self._attributes & 7, self._records)
        base, time, scale = self.base, self._base_time, 1
        if self._attributes & _APPEND_TIME:
            time, scale = self._times, 0
        records: list[Row] = []
        new, short = tuple.__new__, _SHORT
        at, last_delta, stamp = 0, 0, time
        left, alike = self.count, True
        headers: tuple[Header, ...] = ()
        last_encoded, last_headers = b"", headers
        try:
            while left:
                # Function calls are slow, so the usual numbers are looked up in place.
                length, length_width = short[area[at]][area[at + 1]] or _read_varint(area, at)
                end = at + length_width + length
                at += length_width + 1  # and the attributes
                delta, time_width = short[area[at]][area[at + 1]] or _read_varint(area, at)
                at += time_width
                offset, offset_width = short[area[at]][area[at + 1]] or _read_varint(area, at)
                at += offset_width
                if area[at] == _NULL:
                    key, at = None, at + 1
                elif size := _TINY[area[at]]:
                    key = area[at + 1 : (at := at + 1 + size)]
                else:
                    key, at = _read_sized(area, at)
                size, size_width = short[area[at]][area[at + 1]] or _read_varint(area, at)
                at += size_width
                value = None if size < 0 else area[at : (at := at + size)]
                if not area[at]:
                    headers, at = (), at + 1
                elif (encoded := area[at:end]) == last_encoded:  # they often repeat
                    headers, at = last_headers, at + len(encoded)
                else:
                    headers, at = _read_headers(area, at)
                    last_encoded, last_headers = encoded, headers
                if at != end:
                    raise Malformed(f"a record in the batch at offset {base} is truncated")
                if delta != last_delta:
                    last_delta, stamp = delta, time + delta * scale
                fields = (topic, partition, base + offset, stamp, key, value, headers)
                records.append(new(Record, fields) if named else fields)
                left -= 1
                if alike and left >= _RUN_MIN and not headers:
                    # From 64, an offset delta takes two bytes, which changes the layout.
                    stop = min(offset + 1 + left, 64 if offset < 64 else _SMALL)
                    run = range(offset + 1, stop)
                    widths = length_width, time_width, offset_width, size_width
                    if run and (columns := read_columns(area, at, run, time, key, widths)):
                        records += self._to_rows(topic, partition, run, columns, named)
                        at, left = columns.end, left - len(run)
                    else:
                        alike = False
        except IndexError as e:
            raise Malformed(f"the batch at offset {base} is truncated") from e
        if at != len(area):
            raise Malformed(f"the batch at offset {base} has bytes after its last record")
        return records

    def _to_rows(
        self, topic: str, partition: int, run: range, columns: Columns, named: bool
    ) -> Iterator[Row]:
        rows = zip(
            repeat(topic),
            repeat(partition),
            range(self.base + run.start, self.base + run.stop),
            repeat(self._times) if self._attributes & _APPEND_TIME else columns.timestamps,
            columns.keys,
            columns.values,
            repeat(()),
        )
        if not named:
            return rows
        # Unlike map, this reuses one tuple of arguments for all calls.
        return starmap(tuple.__new__, zip(repeat(Record), rows))  # noqa: RUF058


def _read_headers(area: bytes, at: int) -> tuple[tuple[Header, ...], int]:
    """Return the headers and their end, which is past the area if the last one is truncated."""
    if left := _TINY[area[at]]:
        at += 1
    else:
        left, width = _read_varint(area, at)
        at += width
    headers = []
    name: bytes | None
    content: bytes | None
    while left > 0:
        if size := _TINY[area[at]]:
            name = area[at + 1 : (at := at + 1 + size)]
        else:
            name, at = _read_sized(area, at)
        if size := _TINY[area[at]]:
            content = area[at + 1 : (at := at + 1 + size)]
        else:
            content, at = _read_sized(area, at)
        headers.append((name.decode("utf-8", "replace") if name else "", content))
        left -= 1
    return tuple(headers), at


def _read_varint(area: bytes, at: int) -> tuple[int, int]:
    """Give its value and its width."""
    n = width = 0
    while width < 10:
        byte = area[at + width]
        n |= (byte & 0x7F) << 7 * width
        width += 1
        if byte < 0x80:
            return n >> 1 ^ -(n & 1), width
    raise Malformed("a varint is too long")


def _read_sized(area: bytes, at: int) -> tuple[bytes | None, int]:
    first = area[at]  # it may be the last byte of all
    size, width = _SHORT[first][first > 0x7F and area[at + 1]] or _read_varint(area, at)
    at += width
    if size < 0:
        return None, at
    if at + size > len(area):
        raise IndexError
    return area[at : at + size], at + size


def verify(view: memoryview) -> tuple[int, int]:
    """Check a response's batches. Return the last one's next offset and leader epoch, or -1."""
    at, size, next_offset, epoch = 0, len(view), -1, -1
    while at < size:
        if size - at < _TO_VERIFY.size:
            raise Malformed("a batch is truncated")
        base, length, epoch, magic, crc, last = _TO_VERIFY.unpack_from(view, at)
        length += _LENGTH_FROM
        if not HEADER_BYTES <= length <= size - at:
            raise Malformed(f"a batch declares {length} bytes but has {size - at}")
        if magic != 2:
            raise Malformed(f"unsupported batch format {magic}; this client reads format 2")
        if crc32c(view[at + _CRC_FROM : at + length]) != crc:
            raise Malformed(f"checksum mismatch in the batch at offset {base}")
        at, next_offset = at + length, base + last + 1
    return next_offset, epoch


def split(data: Data, *, verified: bool = False) -> Iterator[Batch]:
    """Iterate over the batches of a response."""
    view, at = memoryview(data), 0
    if not verified:
        verify(view)
    while at < len(view):
        end = at + _LENGTH_FROM + _HEAD.unpack_from(view, at)[1]
        yield Batch(view[at:end])
        at = end
