"""Decoding with pydantic, which is imported only if the application uses it."""

import dataclasses
import json
from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import lru_cache
from typing import Any


def is_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate_json")


def fields(model: Any) -> dict[str, Any]:
    """Return the types of a model's fields, by their names in JSON."""
    found = {}
    for name, field in getattr(model, "model_fields", {}).items():
        alias = field.validation_alias
        found[alias if isinstance(alias, str) else name] = field.annotation
    return found


def validate(kind: Any, value: Any) -> Any:
    """Convert parsed JSON to a model or a discriminated union.

    pydantic reads every JSON fraction as a float. If that rounds a number that ends up in a
    Decimal, the value is validated again with that number as a string.
    """
    parse = kind.model_validate_json if is_model(kind) else _parser(kind)
    result = parse(json.dumps(value, default=float))
    if long := {number for number in _decimals(value) if _rounded(number) != number}:
        decoded = set(_decimals(result))
        if lost := {number for number in long if _rounded(number) in decoded}:
            return parse(json.dumps(value, default=lambda n: str(n) if n in lost else float(n)))
    return result


@lru_cache(maxsize=256)
def _parser(kind: Any) -> Callable[[str], Any]:
    from pydantic import TypeAdapter

    return TypeAdapter(kind).validate_json


def _rounded(number: Decimal) -> Decimal:
    return Decimal(repr(float(number)))


def _decimals(value: Any) -> Iterator[Decimal]:
    if isinstance(value, Decimal):
        yield value
    elif isinstance(value, dict | list | tuple | set | frozenset):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _decimals(item)
    elif is_model(value):
        yield from _decimals(vars(value))
    elif dataclasses.is_dataclass(value):
        yield from _decimals([getattr(value, f.name, None) for f in dataclasses.fields(value)])
