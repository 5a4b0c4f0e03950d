"""A fast path for reading consecutive records that have the same layout.

Decoding varints one by one is most of the cost of consuming. If records have varints of the same
widths, keys of the same size and no headers, the fields before their values form a table. Slices
can then check and decode a whole column at once. The values can differ in size.
"""

from collections.abc import Sequence
from functools import lru_cache
from io import BytesIO
from itertools import accumulate
from struct import Struct
from typing import NamedTuple

# The values of varints, indexed by their last byte and then by their first. A varint that is
# negative or has another width is _INVALID, which is larger than any record that is read here.
_INVALID = 1 << 14
_ONE_BYTE: list[tuple[int, ...]] = [(_INVALID if b & 0x81 else b >> 1,) * 256 for b in range(256)]
_TWO_BYTES: list[tuple[int, ...]] = [(_INVALID,) * 256] * 256
for _last in range(0x80):
    _row = [_INVALID] * 256
    _row[0x80::2] = range(_last * 64, (_last + 1) * 64)
    _TWO_BYTES[_last] = tuple(_row)  # the garbage collector skips tuples of numbers
_NUMBERS = {1: _ONE_BYTE, 2: _TWO_BYTES}

# The first and the last byte of each varint from 0 to 8191.
FIRST_BYTES = bytes(range(0, 0x80, 2)) + bytes(range(0x80, 0x100, 2)) * 127
LAST_BYTES = FIRST_BYTES[:64] + b"".join(bytes([byte]) * 64 for byte in range(1, 0x80))


class Columns(NamedTuple):
    """The fields of consecutive records, and the position after the last one."""

    timestamps: list[int]
    keys: Sequence[bytes | None]
    values: Sequence[bytes]
    end: int


class _Table(NamedTuple):
    """Rows of equal size. Each starts with the header count that ends the record before it."""

    data: bytes
    start: int
    end: int
    row_size: int

    def column(self, at: int) -> bytes:
        return self.data[self.start + at : self.end : self.row_size]

    def numbers(self, at: int, width: int) -> list[int]:
        first, last, numbers = self.column(at), self.column(at + width - 1), _NUMBERS[width]
        if _is_constant(first) and _is_constant(last):
            return [numbers[last[0]][first[0]]] * len(first)
        if width == 1:
            return [numbers[byte][byte] for byte in first]
        return [numbers[high][low] for low, high in zip(first, last, strict=True)]

    def timestamps(self, at: int, width: int, base: int) -> list[int]:
        """Add a column of deltas to base. Return an empty list if a delta is invalid."""
        timestamps: list[int] = []
        if width == 1:  # usually a few long runs of equal deltas
            column = self.column(at)
            for _ in range(8):
                if (delta := _ONE_BYTE[column[0]][0]) == _INVALID:
                    return []
                rest = column.lstrip(column[:1])
                timestamps += [base + delta] * (len(column) - len(rest))
                if not (column := rest):
                    return timestamps
        deltas = self.numbers(at, width)
        times = {delta: base + delta for delta in set(deltas)}
        return [] if _INVALID in times else [times[delta] for delta in deltas]

    def strings(self, at: int, size: int) -> list[bytes]:
        strings: list[bytes] = []
        start = self.start
        for count in (64, 8, 1):
            rows = _rows(at, size, self.row_size, count)
            while start + rows.size <= self.end:
                strings += rows.unpack_from(self.data, start)
                start += rows.size
        return strings


@lru_cache(64)
def _rows(at: int, size: int, row_size: int, count: int) -> Struct:
    """Return the format that reads one string from each of several rows."""
    return Struct(f"{at}x{size}s{row_size - at - size}x" * count)


def _is_constant(column: bytes) -> bool:
    return column[1:] == column[:-1]


def read_columns(
    area: bytes, at: int, offsets: range, base_time: int, key: bytes | None, widths: tuple[int, ...]
) -> Columns | None:
    """Read the records with the given offset deltas, or return None if any has another layout.

    key and widths describe the record before them. The widths are those of its length, timestamp
    delta, offset delta and value size.
    """
    count, key_size = len(offsets), len(key or b"")
    length_width, time_width, offset_width, size_width = widths
    offset_min = 0 if offset_width == 1 else 64
    if max(widths) > 2 or key_size >= 64 or offsets.start < offset_min:
        return None
    length_at, _, time_at, offset_at, key_size_at, key_at, _, value_at = accumulate(
        (1, length_width, 1, time_width, offset_width, 1, key_size, size_width)
    )
    try:
        table, values, end = _split(area, at - 1, count, value_at, size_width)
    except IndexError:
        return None
    overhead = value_at - length_width  # a record's length without its value
    if table.data is area:  # the values have one size
        lengths = [overhead + len(values[0])] * count
    else:
        lengths = [overhead + len(value) for value in values]
    timestamps = table.timestamps(time_at, time_width, base_time)
    if (
        table.column(0) + area[end : end + 1] != bytes(count + 1)
        or table.column(key_size_at) != bytes([1 if key is None else key_size << 1]) * count
        or table.numbers(length_at, length_width) != lengths
        or table.column(offset_at) != FIRST_BYTES[offsets.start : offsets.stop]
        or table.column(key_size_at - 1) != LAST_BYTES[offsets.start : offsets.stop]
        or not timestamps
    ):
        return None
    keys = [None] * count if key is None else table.strings(key_at, key_size)
    return Columns(timestamps, keys, values, end + 1)


def _split(
    area: bytes, at: int, count: int, value_at: int, size_width: int
) -> tuple[_Table, list[bytes], int]:
    """Return the table, the values, and the position after the last value."""
    sizes, first, last = _NUMBERS[size_width], value_at - size_width, value_at - 1
    size = sizes[area[at + last]][area[at + first]]
    end = at + count * (value_at + size)
    if end < len(area):  # values of equal size can stay in the table
        table = _Table(area, at, end, value_at + size)
        if _is_constant(table.column(first)) and _is_constant(table.column(last)):
            return table, table.strings(value_at, size), end
    stream, rows, values = BytesIO(area), [], []
    stream.seek(at)
    for _ in range(count):
        rows.append(row := stream.read(value_at))
        values.append(stream.read(sizes[row[last]][row[first]]))
    return _Table(b"".join(rows), 0, count * value_at, value_at), values, stream.tell()
