"""Typed payloads: converting between objects and the bytes of a message."""

from __future__ import annotations

import dataclasses
import json
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Any, Generic, Protocol, TypeVar, Union, get_args, get_origin, get_type_hints
from uuid import UUID

T = TypeVar("T")


class Serializer(Protocol[T]):
    """Converts values of one type to and from bytes. Any object with these methods will do."""

    def serialize(self, value: T) -> bytes:
        """Return the bytes to send for a value."""
        ...

    def deserialize(self, data: bytes) -> T:
        """Return the value that the bytes represent, or raise an exception."""
        ...


class Json(Generic[T]):
    """A serializer for pydantic models, dataclasses and plain JSON values.

    A dataclass may contain other dataclasses, models, lists, dicts with str keys, unions, enums,
    dates, times, UUIDs and decimals. When decoding, types are checked, unknown fields are ignored,
    and missing fields take their defaults. Use a pydantic model for anything more.
    """

    def __init__(self, kind: type[T] | None = None) -> None:
        self._kind: Any = kind or Any

    def serialize(self, value: T) -> bytes:
        """Return the value as UTF-8 JSON."""
        text = json.dumps(value, default=_to_json, allow_nan=False, separators=(",", ":"))
        return text.encode()

    def deserialize(self, data: bytes) -> T:
        """Parse JSON and convert it to this serializer's type."""
        value: T = _from_json(self._kind, json.loads(data), "the value")
        return value


def serializer_for(kind: type[T] | Serializer[T]) -> Serializer[T]:
    """Return a serializer as it is, and Json for a type."""
    given: Any = kind
    return Json(given) if isinstance(given, type) or get_origin(given) else given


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


@cache
def _fields(kind: Any) -> dict[str, Any]:
    hints = get_type_hints(kind)
    return {field.name: hints[field.name] for field in dataclasses.fields(kind) if field.init}


def _from_json(kind: Any, value: Any, where: str) -> Any:
    origin, arguments = get_origin(kind) or kind, get_args(kind)
    if kind is Any or kind is object:
        return value
    if origin in (Union, UnionType):
        for choice in arguments:
            try:
                return _from_json(choice, value, where)
            except (TypeError, ValueError):
                continue
    elif hasattr(kind, "model_validate_json"):
        return kind.model_validate_json(json.dumps(value))
    elif isinstance(kind, type) and issubclass(kind, Enum):
        return kind(value)
    elif isinstance(kind, type) and dataclasses.is_dataclass(kind):
        if isinstance(value, dict):
            given = ((name, hint) for name, hint in _fields(kind).items() if name in value)
            return kind(**{n: _from_json(hint, value[n], f"field {n!r}") for n, hint in given})
    elif origin is list:
        if isinstance(value, list):
            return [_from_json(arguments[0] if arguments else Any, v, where) for v in value]
    elif origin is dict and (not arguments or arguments[0] is str):
        if isinstance(value, dict):
            inner = arguments[1] if arguments else Any
            return {key: _from_json(inner, v, where) for key, v in value.items()}
    elif kind in (datetime, date, time, UUID, Decimal):
        if isinstance(value, str):
            return getattr(kind, "fromisoformat", kind)(value)
    elif kind in (str, int, float, bool, NoneType):
        if type(value) is kind or (kind is float and type(value) is int):
            return value
    else:
        raise NotImplementedError(f"Json cannot decode {kind}; use a pydantic model")
    raise TypeError(f"{where} has type {type(value).__name__}; it must be {kind}")
