"""Typed payloads: converting between objects and the bytes of a message."""

import dataclasses
import json
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any, Protocol, cast, get_origin, overload
from uuid import UUID

from pulsemq._json_types import convert

_STRINGS = (str, str | None)


class Serializer[T](Protocol):
    """Converts values of one type to and from bytes. Any object with these methods will do."""

    def serialize(self, value: T) -> bytes:
        """Return the bytes to send for a value."""
        ...

    def deserialize(self, data: bytes) -> T:
        """Return the value that the bytes represent, or raise an exception."""
        ...


class Json[T]:
    """A serializer for pydantic models, dataclasses and plain JSON values.

    A dataclass may contain other dataclasses, models, lists, dicts with str keys, unions, enums,
    literals, dates, times, UUIDs and decimals. When decoding, types are checked, unknown fields are
    ignored, and missing fields take their defaults. Use a pydantic model for anything more.

    In a union of classes, a Literal field selects the class. Without one, the class that has the
    most of the object's fields is used, and then the one that needs fewer defaults. An object that
    fits several classes equally well is an error.

    Args:
        fallback: Whether a later class of a union may get an object that has the fields of an
            earlier class, but is invalid for it. By default, such an object is an error.
    """

    @overload
    def __init__(self, kind: type[T] | None = None, *, fallback: bool = False) -> None: ...

    @overload  # for a union or another type that is not a class
    def __init__(self: Json[Any], kind: object, *, fallback: bool = False) -> None: ...

    def __init__(self, kind: object = None, *, fallback: bool = False) -> None:
        self._kind: Any = kind or Any
        self._fallback = fallback

    def serialize(self, value: T) -> bytes:
        """Return the value as UTF-8 JSON."""
        text = json.dumps(value, default=_to_json, allow_nan=False, separators=(",", ":"))
        return text.encode()

    def deserialize(self, data: bytes) -> T:
        """Parse JSON and convert it to this serializer's type."""
        value: Any
        if self._kind in _STRINGS and _is_plain_text(data):
            value = data.decode()
        elif self._kind is Any:
            value = json.loads(data)
        else:
            parsed = json.loads(data, parse_float=Decimal)
            value = convert(self._kind, parsed, "the value", self._fallback)
        return cast(T, value)


def _is_plain_text(data: bytes) -> bool:
    """Return whether a message is a string without JSON's quotes, as Java and C# send it."""
    try:
        return isinstance(json.loads(data), int | float)
    except ValueError:
        return True


def serializer_for[T](kind: type[T] | Serializer[T]) -> Serializer[T]:
    """Return a serializer as it is, and Json for a type."""
    given: Any = kind
    is_type = isinstance(given, type) or get_origin(given) or hasattr(given, "__value__")
    return Json(given) if is_type else given


def _to_json(value: Any) -> object:
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, UUID | Decimal):
        return str(value)
    raise TypeError(f"{type(value).__name__} cannot be sent as JSON; pass a serializer for it")
