"""Consumed messages and send results."""

from typing import Any, NamedTuple, overload

from pulsemq._json_types import Mismatch
from pulsemq.errors import Undecodable
from pulsemq.serializer import Json, Serializer, serializer_for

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

    @overload
    def decode[T](self, kind: type[T] | Serializer[T]) -> T: ...

    @overload
    def decode(self, kind: object) -> Any: ...  # a union or another type that is not a class

    def decode(self, kind: Any) -> Any:
        """Deserialize the value with a serializer, or as JSON if kind is a type.

        Raises Undecodable. If that exits a consumer group's loop, the message is not acked,
        and the next loop starts with it. To skip the message, catch the exception and ack it.
        """
        try:
            serializer = serializer_for(kind)
            if self.value is None and type(serializer) is Json:
                raise Mismatch("the value is null")
            return serializer.deserialize(self.value or b"")
        except Exception as e:
            where = f"offset {self.offset} of topic {self.topic!r} partition {self.partition}"
            reason = e if isinstance(e, Mismatch) else type(e).__name__  # others quote the value
            raise Undecodable(f"cannot decode {where}: {reason}") from e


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
