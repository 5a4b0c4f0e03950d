"""Consumed messages and send results."""

from __future__ import annotations

from typing import NamedTuple, TypeVar

from pulsemq.errors import Undecodable
from pulsemq.serializer import Serializer, serializer_for

T = TypeVar("T")

Header = tuple[str, bytes | None]


class Record(NamedTuple):
    """A consumed message. timestamp is in Unix milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[Header, ...] = ()

    def decode(self, kind: type[T] | Serializer[T]) -> T:
        """Deserialize the value with a serializer, or as JSON if kind is a type.

        Raises Undecodable. If that exits a consumer group's loop, the message is not committed,
        and the next loop starts with it. Catch the exception inside the loop to skip the message.
        """
        try:
            return serializer_for(kind).deserialize(self.value or b"")
        except Exception as e:
            where = f"offset {self.offset} of topic {self.topic!r} partition {self.partition}"
            raise Undecodable(f"cannot decode {where}: {type(e).__name__}") from e


class Result(NamedTuple):
    """Describes where a message was stored. It is a tuple; use _asdict() to get a JSON object.

    Attributes:
        offset: The message's offset, or None if the broker no longer knows it.
        durability: "sync" (fsynced), "batch" (written) or "none" (in memory), as the topic sets.
        duplicate: Whether it was already stored by an earlier attempt or under the same ID.
        scheduled: Whether the message is delayed and has no partition or offset yet.
    """

    topic: str
    partition: int
    offset: int | None
    durability: str
    duplicate: bool = False
    scheduled: bool = False
