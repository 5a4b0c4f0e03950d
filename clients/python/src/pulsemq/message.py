"""The messages of a batch call."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Generic, TypeVar, Unpack

from pulsemq._arguments import to_bytes
from pulsemq.options import SendOptions
from pulsemq.serializer import Json, Serializer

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


def _serialize(
    serializer: Serializer[Any], value: object, options: SendOptions
) -> tuple[bytes, SendOptions]:
    """Serialize a value. A JSON string gets a header, so that Java and C# remove its quotes."""
    data = serializer.serialize(value)
    if isinstance(serializer, Json) and data and data[:1] == b'"':
        given = options.get("headers") or ()
        pairs = given.items() if isinstance(given, Mapping) else given
        others = [(name, text) for name, text in pairs if name != "json-type"]
        options = {**options, "headers": [*others, ("json-type", b"string")]}
    return data, options


def _encode(messages: Iterable[object], serializer: Serializer[Any] | None = None) -> _Encoded:
    """Convert every value to bytes, so that an invalid one is found before anything is sent."""
    if isinstance(messages, str | bytes | bytearray | memoryview | Mapping | None):
        raise TypeError(
            f"messages has type {type(messages).__name__}; pass a list of messages, "
            "or use send for a single one"
        )

    def encode(item: object) -> bytes | Message[bytes | None] | None:
        value = item.value if isinstance(item, Message) else item
        options: SendOptions = item.options if isinstance(item, Message) else {}
        if serializer:
            value, options = _serialize(serializer, value, options)
        return Message(_to_value(value), **options) if options else _to_value(value)

    if serializer:
        return [encode(m) for m in messages]
    return [
        m if type(m) is bytes else m.encode() if type(m) is str else encode(m) for m in messages
    ]
