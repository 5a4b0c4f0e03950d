"""The errors of a handler's sends that were raised in other tasks."""

import asyncio
import types
from collections.abc import Awaitable, Generator
from typing import Any

# The tasks that have got the error of a send, each with that error.
TaskErrors = dict[asyncio.Task[Any], Exception]


def first_unhandled(errors: TaskErrors) -> Exception | None:
    """Return an error, unless its task has caught it and ended."""
    for task, error in errors.items():
        if not task.done() or task.cancelled() or task.exception() is not None:
            return error
    return None


@types.coroutine
def watching(handler: Awaitable[object], errors: TaskErrors) -> Generator[Any, Any, object]:
    """Run an async handler, and remove the errors that reach it.

    asyncio can't tell whether an exception has reached the application: gather retrieves those of
    its tasks even if nobody awaits it. An exception has reached the handler if it is raised during
    one of the handler's steps, which changes its traceback, or if an awaited gather returns it.
    """
    steps: Any = handler if isinstance(handler, types.GeneratorType) else handler.__await__()
    awaited = thrown = None
    while True:
        escaped = _escaped(errors) if errors else ()
        returned = _results(awaited) if escaped else ()
        try:
            awaited = steps.send(None) if thrown is None else steps.throw(thrown)
        except StopIteration as stop:
            return stop.value
        finally:
            for task, error, traceback in escaped:
                if error is thrown or error.__traceback__ is not traceback or id(error) in returned:
                    errors.pop(task, None)
        thrown = None
        try:
            yield awaited
        except BaseException as e:
            thrown = e


def _escaped(errors: TaskErrors) -> list[tuple[asyncio.Task[Any], BaseException, object]]:
    """Return the tasks that have ended with an exception, and that exception's traceback."""
    ended = [(task, task.exception()) for task in errors if task.done() and not task.cancelled()]
    return [(task, error, error.__traceback__) for task, error in ended if error is not None]


def _results(awaited: Awaitable[object] | None) -> set[int]:
    """Return the IDs of the values in a future's result, if that is a list like gather's."""
    if isinstance(awaited, asyncio.Future) and awaited.done() and not awaited.cancelled():
        results = None if awaited.exception() else awaited.result()
        if isinstance(results, list):
            return set(map(id, results))
    return set()
