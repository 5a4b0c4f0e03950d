"""Converts parsed JSON to the application's types. Fractions are parsed as Decimal."""

import dataclasses
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints
from uuid import UUID

from pulsemq import _pydantic


class Mismatch(TypeError):
    """A value does not fit its type. The text never quotes the value, so it can be logged."""


class _Undecided(Mismatch):
    """A union could only guess, so an enclosing union must not try its other members."""


class _NeedsFallback(_Undecided):
    def __init__(self, where: str, invalid: Any, later: Any) -> None:
        super().__init__(
            f"{where} is an invalid {_name(invalid)}; to accept it as {_name(later)}, "
            "decode with Json(..., fallback=True)"
        )


class _Ambiguous(_Undecided):
    def __init__(self, where: str, kinds: list[Any]) -> None:
        names = " or ".join(map(_name, kinds))
        super().__init__(
            f"{where} could be {names}; give each class a tag, such as type: Literal['paid']"
        )


def convert(kind: Any, value: Any, where: str, fallback: bool) -> Any:
    """Return the value as the given type. Errors refer to the value as `where`."""
    if type(value) is kind and kind is not list and kind is not dict:
        return value
    kind = _unwrap(kind)
    origin, arguments = get_origin(kind) or kind, get_args(kind)
    if kind is Any or kind is object:
        return _with_floats(value)
    if origin in (Union, UnionType):
        return _convert_union(kind, value, where, fallback)
    if origin is Annotated or _pydantic.is_model(kind):
        return _pydantic.validate(kind, value)
    if origin is Literal:
        if found := _literals(kind, value):
            return found[0]
        raise Mismatch(f"{where} must be one of {list(arguments)}")
    if isinstance(kind, type) and issubclass(kind, Enum):
        return kind(_with_floats(value))
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        if isinstance(value, dict):
            given = ((name, hint) for name, hint in _fields(kind).items() if name in value)
            return kind(
                **{n: convert(hint, value[n], f"field {n!r}", fallback) for n, hint in given}
            )
    elif origin is list:
        if isinstance(value, list):
            return [convert(arguments[0] if arguments else Any, v, where, fallback) for v in value]
    elif origin is dict and (not arguments or _unwrap(arguments[0]) is str):
        if isinstance(value, dict):
            inner = arguments[1] if arguments else Any
            return {key: convert(inner, v, where, fallback) for key, v in value.items()}
    elif kind in (datetime, date, time, UUID, Decimal):
        if isinstance(value, str) or (kind is Decimal and type(value) in (int, Decimal)):
            return getattr(kind, "fromisoformat", kind)(value)
    elif kind in (str, int, float, bool, NoneType):
        if type(value) is kind or (kind is float and type(value) in (int, Decimal)):
            return _with_floats(value)
    else:
        raise NotImplementedError(f"Json cannot decode {kind}; use a pydantic model")
    raise Mismatch(f"{where} has type {type(value).__name__}; it must be {_name(kind)}")


def _name(kind: Any) -> str:
    return kind.__name__ if isinstance(kind, type) else str(kind)


def _unwrap(kind: Any) -> Any:
    """Resolve a type alias, and remove annotations unless one is a pydantic discriminator."""
    if type(kind).__name__ == "TypeAliasType":
        return _unwrap(kind.__value__)
    if get_origin(kind) is Annotated:
        inner, *notes = get_args(kind)
        if not any(getattr(note, "discriminator", None) for note in notes):
            return _unwrap(inner)
    return kind


def _with_floats(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _with_floats(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_floats(item) for item in value]
    return float(value) if isinstance(value, Decimal) else value


def _literals(kind: Any, value: Any) -> list[Any]:
    """Return the choices of a Literal that equal the value. True does not equal 1."""
    pairs = ((c, c.value if isinstance(c, Enum) else c) for c in get_args(kind))
    return [choice for choice, sent in pairs if type(sent) is type(value) and sent == value]


def _has_fields(kind: Any) -> bool:
    return _pydantic.is_model(kind) or (isinstance(kind, type) and dataclasses.is_dataclass(kind))


@cache
def _fields(kind: Any, *, init_only: bool = True) -> dict[str, Any]:
    """Return the types of a class's fields, by their names in JSON."""
    if _pydantic.is_model(kind):
        return _pydantic.fields(kind)
    hints = get_type_hints(kind, include_extras=True)
    fields = (field for field in dataclasses.fields(kind) if field.init or not init_only)
    return {field.name: _unwrap(hints[field.name]) for field in fields}


def _tags(kind: Any, value: dict[str, Any], *, matching: bool) -> set[str]:
    """Return the Literal fields of a class that the object matches, or that it contradicts."""
    return {
        name
        for name, hint in _fields(kind, init_only=False).items()
        if name in value
        and get_origin(hint) is Literal
        and bool(_literals(hint, value[name])) == matching
    }


def _members(kind: Any) -> list[Any]:
    if get_origin(kind := _unwrap(kind)) in (Union, UnionType):
        return [member for choice in get_args(kind) for member in _members(choice)]
    return [kind]


def _convert_union(kind: Any, value: Any, where: str, fallback: bool) -> Any:
    members = _members(kind)
    if not isinstance(value, str):  # a number prefers int and float to Decimal
        members.sort(key=lambda member: member is Decimal)
    fits: dict[Any, Any] = {}
    for member in members:
        is_object = isinstance(value, dict) and dataclasses.is_dataclass(member)
        if is_object and _tags(member, value, matching=False):
            continue
        try:
            fits[member] = convert(member, value, where, fallback)
        except _Undecided:
            raise
        except TypeError, ValueError, ArithmeticError:
            continue
        except NotImplementedError:
            if not fits:
                raise
        if not isinstance(value, dict | list):
            break
    if not fits:
        raise Mismatch(f"{where} is not a valid {' or '.join(map(_name, members))}")
    first = next(iter(fits))
    if isinstance(value, dict) and _has_fields(first):
        return fits[_choose(list(filter(_has_fields, members)), fits, value, where, fallback)]
    containers = [member for member in fits if get_origin(member) in (list, dict)]
    elements = tuple(element for member in containers for element in get_args(member)[-1:])
    if first in containers and sum(map(_has_fields, elements)) > 1:
        # In list[Paid] | list[Refunded], the elements decide.
        union: Any = Union
        merged = get_origin(first)[(*get_args(first)[:-1], union[elements])]
        if (result := convert(merged, value, where, fallback)) not in fits.values():
            raise _Ambiguous(where, containers)
        return result
    return fits[first]


def _choose(
    classes: list[Any],
    fits: dict[Any, Any],
    value: dict[str, Any],
    where: str,
    fallback: bool,
) -> Any:
    """Return the class that describes an object better than each other class does."""
    declared = {kind: _fields(kind, init_only=False).keys() for kind in classes}
    known = {kind: declared[kind] & value.keys() for kind in classes}
    tags = {kind: _tags(kind, value, matching=True) for kind in classes}

    invalid: dict[Any, Any] = {}  # by fallback class, an invalid one that has more of the fields

    def beats(kind: Any, other: Any) -> bool:
        # A Literal field that only one class declares, such as a currency, only breaks a tie.
        shared = known[kind] & known[other]
        if _tags(other, value, matching=False) & shared:
            return True
        if tags[kind] & shared > tags[other] & shared:
            return True
        if other not in fits:
            if not known[other] > known[kind]:
                return True
            # An invalid refund passes for a payment only if that class is listed as its fallback.
            invalid[kind] = other
            return classes.index(kind) > classes.index(other)
        if tags[other] & shared > tags[kind] & shared:
            return False
        if known[kind] == known[other]:
            # Prefer the class that needs fewer defaults, but never guess a missing tag.
            hints = _fields(kind, init_only=False)
            missing = [get_origin(hints[name]) for name in declared[kind] - known[kind]]
            return declared[kind] < declared[other] and Literal not in missing
        if known[kind] > known[other] or known[kind] < known[other]:
            return known[kind] > known[other]
        return tags[kind] > tags[other]

    for kind in classes:
        if kind in fits and all(beats(kind, other) for other in classes if other is not kind):
            if kind in invalid and not fallback:
                raise _NeedsFallback(where, invalid[kind], kind)
            return kind
    raise _Ambiguous(where, classes)
