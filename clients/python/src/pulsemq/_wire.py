"""Reading and writing of payloads, as docs/protocol/types.md describes them.

The modules in _protocol are generated and use nothing but this one. Whatever a broker sends is
checked before memory is taken for it.
"""

from collections.abc import Iterable, Iterator
from struct import Struct
from typing import Any, ClassVar, Self

Data = bytes | bytearray | memoryview

UVARINT_MAX = 2**31 - 1

# A request lists at most this many partitions, which keeps it far below the size limit.
ITEMS_MAX = 1024


class Malformed(ValueError):
    """Bytes that do not follow the protocol."""


class Structure:
    """A structure of the protocol. Two are equal when all of their fields are."""

    __slots__: tuple[str, ...] = ()

    @classmethod
    def read(cls, r: Reader) -> Self:
        raise NotImplementedError

    def write(self, b: bytearray) -> None:
        raise NotImplementedError

    def __eq__(self, other: object) -> bool:
        return type(self) is type(other) and all(
            getattr(self, name) == getattr(other, name) for name in self.__slots__
        )

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        fields = ", ".join(f"{name}={getattr(self, name)!r}" for name in self.__slots__)
        return f"{type(self).__name__}({fields})"


class Message(Structure):
    """A structure that is the payload of a frame."""

    __slots__ = ()

    COMMAND: ClassVar[int]
    VERSION: ClassVar[int]
    ANSWER: ClassVar[bool]

    @classmethod
    def decode(cls, payload: Data) -> Self:
        """Read a whole payload. Fields of bytes are views of it."""
        r = Reader(payload)
        message = cls.read(r)
        r.done(cls.__name__)
        return message


class Reader:
    """Reads a payload from its beginning to its end."""

    __slots__ = ("at", "data", "end")

    def __init__(self, data: Data) -> None:
        self.data = memoryview(data)
        self.at = 0
        self.end = len(self.data)

    def _take(self, size: int, field: str) -> int:
        at = self.at
        if size > self.end - at:
            raise Malformed(f"{field} at byte {at} needs {size} bytes; {self.end - at} remain")
        self.at = at + size
        return at

    def unpack(self, layout: Struct, field: str) -> tuple[Any, ...]:
        """Read fields of fixed size that lie side by side; field names the first."""
        return layout.unpack_from(self.data, self._take(layout.size, field))

    def one(self, layout: Struct, field: str) -> Any:
        return self.unpack(layout, field)[0]

    def bool(self, field: str) -> bool:
        value = self.data[self._take(1, field)]
        if value > 1:
            raise Malformed(f"{field} is {value}; a bool must be 0 or 1")
        return value == 1

    def uvarint(self, field: str) -> int:
        value = shift = 0
        while True:
            byte = self.data[self._take(1, field)]
            value |= (byte & 0x7F) << shift
            if value > UVARINT_MAX or shift > 28:
                raise Malformed(f"{field}: a varint exceeds {UVARINT_MAX}")
            if byte < 0x80:
                if byte == 0 and shift > 0:
                    raise Malformed(f"{field}: a varint is not minimally encoded")
                return value
            shift += 7

    def count(self, field: str, least: int) -> int:
        """Read the length of a list whose items take at least so many bytes each."""
        count = self.uvarint(field)
        if count * least > self.end - self.at:
            raise Malformed(f"{field}: {count} items do not fit in {self.end - self.at} bytes")
        return count

    def bytes(self, field: str) -> memoryview:
        size = self.uvarint(field)
        at = self._take(size, field)
        return self.data[at : at + size]

    def text(self, field: str) -> str:
        try:
            return str(self.bytes(field), "utf-8")
        except UnicodeDecodeError as e:
            raise Malformed(f"{field} is not UTF-8") from e

    def tags(self, owner: str) -> Iterable[int]:
        """Give the number of each tagged field, whose value the caller reads or skips."""
        if self.at < self.end and not self.data[self.at]:  # usually there are none
            self.at += 1
            return ()
        return self._each_tag(owner)

    def _each_tag(self, owner: str) -> Iterator[int]:
        last, outer = -1, self.end
        for _ in range(self.uvarint(owner)):
            tag = self.uvarint(owner)
            if tag <= last:
                raise Malformed(f"{owner}: tag {tag} comes after tag {last}")
            last = tag
            size = self.uvarint(owner)
            start = self._take(size, owner)
            self.at, self.end = start, start + size
            yield tag
            if self.at != self.end:
                raise Malformed(f"{owner}: the value of tag {tag} has trailing bytes")
            self.end = outer

    def skip_value(self) -> None:
        self.at = self.end

    def skip_tags(self, owner: str) -> None:
        for _ in self.tags(owner):
            self.skip_value()

    def rest(self) -> memoryview:
        data = self.data[self.at : self.end]
        self.at = self.end
        return data

    def done(self, what: str) -> None:
        if self.at != self.end:
            raise Malformed(f"{what}: {self.end - self.at} bytes remain after the last field")


def put_uvarint(b: bytearray, value: int) -> None:
    while value > 0x7F:
        b.append(value & 0x7F | 0x80)
        value >>= 7
    b.append(value)


def put_bytes(b: bytearray, value: Data) -> None:
    put_uvarint(b, len(value))
    b += value


class TagWriter:
    """Gathers tagged fields, whose count comes first."""

    __slots__ = ("body", "count")

    def __init__(self) -> None:
        self.body = bytearray()
        self.count = 0

    def add(self, tag: int, value: bytearray) -> None:
        put_uvarint(self.body, tag)
        put_bytes(self.body, value)
        self.count += 1

    def end(self, b: bytearray) -> None:
        put_uvarint(b, self.count)
        b += self.body
