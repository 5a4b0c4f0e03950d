"""Checks and conversions for the arguments of public calls."""

import inspect
import operator
from concurrent.futures import Future
from functools import partial
from typing import Any

_BATCH_SIZE_MAX = 10_000


def to_bytes(name: str, data: Any) -> bytes:
    """Encode a string, or copy any buffer, so that len() is its size and it cannot change."""
    if type(data) is bytes:
        return data
    if isinstance(data, str):
        return data.encode()
    try:
        return memoryview(data).tobytes()
    except TypeError:
        raise TypeError(
            f"{name} has type {type(data).__name__}; it must be str or bytes-like, "
            "so serialize it first"
        ) from None


def require_string(name: str, value: object, advice: str) -> None:
    if not isinstance(value, str):
        raise TypeError(f"{name} is {value!r}; it must be a string, so {advice}")


def require_topics(topics: tuple[str, ...]) -> None:
    for topic in topics:
        require_string("topic", topic, "pass names as separate arguments, or unpack a list with *")


def require_producer_topic(topic: object, kind: object) -> None:
    """Check the positional arguments of Client.producer."""
    advice = "create one producer for each topic"
    if topic is not None:
        require_string("topic", topic, advice)
    elif kind is not object:
        raise TypeError("a producer with a type or serializer needs a topic")
    if isinstance(kind, str):
        raise TypeError(f"kind is {kind!r}; it must be a type or a Serializer, so {advice}")


def reject_generator(handler: Any) -> None:
    """Reject a handler whose call would return without running its body."""
    while isinstance(handler, partial):
        handler = handler.func
    for function in handler, type(handler).__call__:
        if inspect.isasyncgenfunction(function) or (
            inspect.isgeneratorfunction(function)
            and not function.__code__.co_flags & inspect.CO_ITERABLE_COROUTINE  # types.coroutine
        ):
            raise TypeError(
                "the handler is a generator function, so its body would never run; "
                "pass a function that doesn't use yield"
            )


def require_finished(result: object) -> None:
    """Reject a handler's result if it stands for work that may not have run."""
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(
            "the handler returned a generator, whose body has not run; "
            "pass a function that doesn't use yield"
        )
    if getattr(type(result), "_is_send", False):  # the call waits for its sends anyway
        return
    if isinstance(result, Future):
        raise TypeError("the handler returned a Future; wait for it with its result method")
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise TypeError(
            f"the handler returned a {type(result).__name__} without awaiting it; "
            "await it in an async handler of the asyncio client"
        )


def require_batch_size(size: Any) -> None:
    if not 0 < to_int("batch_size", size, "the most jobs in a batch") <= _BATCH_SIZE_MAX:
        raise ValueError(f"batch_size is {size}; it must be between 1 and {_BATCH_SIZE_MAX}")


def require_position(partition: Any, offset: Any) -> None:
    for name, number, bits in ("partition", partition, 32), ("offset", offset, 63):
        if not 0 <= to_int(name, number, f"the message's {name}") < 1 << bits:
            raise ValueError(f"{name} is {number}; it must be between 0 and 2**{bits}-1")


def to_int(name: str, number: Any, meaning: str) -> int:
    try:
        return operator.index(number)
    except TypeError:
        raise TypeError(f"{name} is {number!r}; it must be an integer ({meaning})") from None
