"""Waiting, and work in the background."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any, Self

from pulsemq.errors import Error, SendsFailed

log = logging.getLogger("pulsemq")

_running: set[asyncio.Task[Any]] = set()  # the event loop keeps only weak references


def spawn[T](work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    task = asyncio.create_task(work)
    _running.add(task)
    task.add_done_callback(_running.discard)
    return task


def supervise(
    work: Coroutine[Any, Any, None], on_crash: Callable[[Error], None]
) -> asyncio.Task[None]:
    """Spawn a task that a consumer depends on. If it raises, on_crash must end the consumer."""

    def check(task: asyncio.Task[None]) -> None:
        if not task.cancelled() and isinstance(cause := task.exception(), Exception):
            on_crash(report_crash(cause))

    task = spawn(work)
    task.add_done_callback(check)
    return task


def report_crash(cause: Exception) -> Error:
    """Log a background task's unexpected exception, and return the error for the application."""
    log.error("a consumer's background task failed", exc_info=cause)
    error = Error(
        f"a background task failed with {cause!r}; close this consumer and create a new one"
    )
    error.__cause__ = cause
    return error


def shared[T](work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Spawn what many may wait for with result_of, or nobody any more when it fails."""
    task = spawn(work)
    task.add_done_callback(lambda _: task.cancelled() or task.exception())
    return task


async def result_of[T](task: asyncio.Task[T]) -> T:
    """Wait for a shared task, which continues if the caller is canceled.

    asyncio.shield would then log the task's exception as an error.
    """
    if not task.done():
        await asyncio.wait([task])
    return task.result()


def fail(future: asyncio.Future[Any], error: Exception) -> None:
    """Fail a future that nobody has to look at."""
    if not future.done():
        future.set_exception(error)
        future.exception()


async def within(seconds: float | None, work: Awaitable[object]) -> None:
    """Wait for something, but no longer than that."""
    try:
        async with asyncio.timeout(seconds):
            await work
    except TimeoutError:
        pass


class Signal:
    """Wakes those who wait for a state to change."""

    def __init__(self) -> None:
        self._futures: dict[asyncio.Future[None], None] = {}  # of the tasks to wake, in order
        self.waiting = 0  # includes the tasks that have been woken and have not run yet

    def notify(self) -> None:
        if self._futures:
            for future in self._futures:
                if not future.done():
                    future.set_result(None)
            self._futures.clear()

    async def wait(self) -> None:
        future = asyncio.get_running_loop().create_future()
        self._futures[future] = None
        self.waiting += 1
        try:
            await future
        finally:
            self.waiting -= 1
            self._futures.pop(future, None)

    def call_once(self, callback: Callable[[], object]) -> None:
        """Call a function on the event loop after the next notify. This is cheaper than a task."""
        future = asyncio.get_running_loop().create_future()
        future.add_done_callback(lambda _: callback())
        self._futures[future] = None

    async def until(self, holds: Callable[[], object]) -> None:
        while not holds():
            await self.wait()


@contextmanager
def keeping(raised: BaseException | None) -> Iterator[None]:
    """Close at the end of a with block, without replacing the block's exception by SendsFailed.

    A cancellation or an exit is replaced, because it would end the program silently.
    """
    try:
        yield
    except SendsFailed as e:
        if not isinstance(raised, Exception):
            raise
        raised.add_note(f"while closing: {e}")


class Closing:
    """What ends with its async with statement."""

    async def close(self, timeout: float = 0) -> object:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with keeping(raised):
            await self.close()
