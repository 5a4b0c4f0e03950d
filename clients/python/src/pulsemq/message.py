"""The messages of a batch call."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Generic, TypeVar, Unpack

from pulsemq._arguments import to_bytes
from pulsemq.options import SendOptions

T_co = TypeVar("T_co", covariant=True)


class Message(Generic[T_co]):
    """A value for send_batch with its own key, headers or other options of send."""

    __slots__ = ("options", "value")

    def __init__(self, value: T_co, **options: Unpack[SendOptions]) -> None:
        self.value, self.options = value, options


Messages = Iterable[bytes | str | Message[bytes | str | None] | None]
_Encoded = list[bytes | Message[bytes | None] | None]


def _to_value(value: object) -> bytes | None:
    return None if value is None else to_bytes("value", value)


def _encode(
    messages: Iterable[object], serialize: Callable[[Any], bytes] | None = None
) -> _Encoded:
    """Convert every value to bytes, so that an invalid one is found before anything is sent."""
    if isinstance(messages, str | bytes | bytearray | memoryview | Mapping | None):
        raise TypeError(
            f"messages has type {type(messages).__name__}; pass a list of messages, "
            "or use send for a single one"
        )

    def encode(item: object) -> bytes | Message[bytes | None] | None:
        value = item.value if isinstance(item, Message) else item
        data = _to_value(serialize(value) if serialize else value)
        return Message(data, **item.options) if isinstance(item, Message) else data

    if serialize:
        return [encode(m) for m in messages]
    return [
        m if type(m) is bytes else m.encode() if type(m) is str else encode(m) for m in messages
    ]
