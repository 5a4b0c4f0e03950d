"""The messages of a batch call."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Generic, TypeVar, Unpack

from pulsemq._arguments import to_bytes
from pulsemq.options import SendOptions

T_co = TypeVar("T_co", covariant=True)


# A type parameter would be inferred as invariant, because `value` can be assigned.
class Message(Generic[T_co]):  # noqa: UP046
    """A value for send_batch with its own key, headers or other options of send."""

    __slots__ = ("options", "value")

    def __init__(self, value: T_co, **options: Unpack[SendOptions]) -> None:
        self.value, self.options = value, options


Messages = Iterable[bytes | str | Message[bytes | str | None] | None]
# A message whose only option is its key is encoded as (key, value).
_EncodedMessage = bytes | tuple[bytes, bytes | None] | Message[bytes | None] | None
_Encoded = list[_EncodedMessage]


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

    def encode(item: object) -> _EncodedMessage:
        if not isinstance(item, Message):
            return _to_value(serialize(item) if serialize else item)
        value, options = serialize(item.value) if serialize else item.value, item.options
        data = value if type(value) is bytes else _to_value(value)
        key = options.get("key") if len(options) == 1 else None
        if type(key) is bytes:
            return key, data
        if type(key) is str and key.isascii():  # any other key may be invalid, and fails alone
            return key.encode(), data
        return Message(data, **options)

    if serialize:
        return [encode(m) for m in messages]
    return [
        m if type(m) is bytes else m.encode() if type(m) is str else encode(m) for m in messages
    ]
