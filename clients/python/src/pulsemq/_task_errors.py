"""The errors of a handler's sends that were raised in other tasks."""

import asyncio
import types
from collections.abc import Coroutine, Generator
from typing import Any

from pulsemq._arguments import require_finished

# The tasks that have got the error of a send, each with that error.
TaskErrors = dict[asyncio.Task[Any], Exception]


def first_unhandled(errors: TaskErrors) -> Exception | None:
    """Return an error, unless its task has caught it and ended."""
    for task, error in errors.items():
        if not task.done() or task.cancelled() or task.exception() is not None:
            return error
    return None


@types.coroutine
def resume(
    handler: Coroutine[Any, Any, object], awaited: Any, errors: TaskErrors
) -> Generator[Any, Any]:
    """Continue a handler that waits for a future, and remove the errors that reach it.

    asyncio can't tell whether an exception has reached the application: gather retrieves those of
    its tasks even if nobody awaits it. An exception has reached the handler if it is raised during
    one of the handler's steps, which changes its traceback, or if an awaited gather returns it.
    """
    while True:
        thrown = None
        try:
            yield awaited
        except BaseException as e:
            thrown = e
        escaped = _escaped(errors) if errors else ()
        returned = _results(awaited) if escaped else ()
        try:
            awaited = handler.send(None) if thrown is None else handler.throw(thrown)
        except StopIteration as stop:
            if stop.value is not None:
                require_finished(stop.value)
            return
        finally:
            for task, error, traceback in escaped:
                if error is thrown or error.__traceback__ is not traceback or id(error) in returned:
                    errors.pop(task, None)


def _escaped(errors: TaskErrors) -> list[tuple[asyncio.Task[Any], BaseException, object]]:
    """Return the tasks that have ended with an exception, and that exception's traceback."""
    ended = [(task, task.exception()) for task in errors if task.done() and not task.cancelled()]
    return [(task, error, error.__traceback__) for task, error in ended if error is not None]


def _results(awaited: object) -> set[int]:
    """Return the IDs of the values in a future's result, if that is a list like gather's."""
    if isinstance(awaited, asyncio.Future) and awaited.done() and not awaited.cancelled():
        results = None if awaited.exception() else awaited.result()
        if isinstance(results, list):
            return set(map(id, results))
    return set()
