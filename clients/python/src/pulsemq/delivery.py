"""The pending result of a send."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator, Iterable
from itertools import repeat
from typing import Any, cast

from pulsemq._tasks import Signal
from pulsemq.errors import BatchFailed
from pulsemq.record import Result


class Outcome:
    """The result of one batch. Its messages share it, because a future each would be too slow."""

    def __init__(self) -> None:
        # By the index of their first record; there are several when the batch was split.
        self._parts: list[tuple[range, Result | Exception]] = []
        self.callbacks: list[tuple[int, Callable[[Result | Exception], None]]] = []
        self.duplicates: dict[int, int] = {}  # by index: the offset of the first with its id
        self.changed = Signal()

    def set(self, indexes: range, first: Result | Exception) -> None:
        self._parts.append((indexes, first))
        self.changed.notify()
        for index, callback in self.callbacks:
            if index in indexes and (result := self.get(index)):
                asyncio.get_running_loop().call_soon(callback, result)

    def get(self, index: int) -> Result | Exception | None:
        for indexes, first in self._parts:
            if index not in indexes:
                continue
            if isinstance(first, Exception) or first.offset is None:
                return first
            if index in self.duplicates:
                return first._replace(offset=self.duplicates[index], duplicate=True)
            offset = first.offset + index - indexes.start
            return Result(first.topic, first.partition, offset, first.durability, first.duplicate)
        return None

    async def wait(self, index: int) -> Result | Exception:
        while (result := self.get(index)) is None:
            await self.changed.wait()
        return result

    async def wait_all(self, indexes: range) -> Iterable[Result | Exception]:
        """Wait for consecutive messages. Their results usually differ only in the offset."""
        first = await self.wait(indexes.start)
        if len(indexes) == 1:
            return [first]
        together = any(indexes.start in part and indexes[-1] in part for part, _ in self._parts)
        if not together or self.duplicates or isinstance(first, Exception) or first.offset is None:
            return [await self.wait(index) for index in indexes]
        offsets = range(first.offset, first.offset + len(indexes))
        rows = zip(repeat(first.topic), repeat(first.partition), offsets, *map(repeat, first[3:]))
        return map(tuple.__new__, repeat(Result), rows)


class Delivery:
    """A message that a producer has accepted.

    Await it to get its Result. The message is sent whether or not you do.
    """

    __slots__ = ("_index", "_outcome")

    # The producer sets them: an __init__ would be one more call for each record.
    _outcome: Outcome
    _index: int

    def __await__(self) -> Generator[Any, None, Result]:
        while (result := self._outcome.get(self._index)) is None:
            yield from self._outcome.changed.wait().__await__()
        if isinstance(result, Exception):
            raise result.with_traceback(None)
        return result

    def when_done(self, callback: Callable[[Result | Exception], None]) -> None:
        """Register a callback that receives the result or the error."""
        if result := self._outcome.get(self._index):
            callback(result)
        else:
            self._outcome.callbacks.append((self._index, callback))


class BatchDelivery:
    """The messages of one submit_batch call. They are sent whether or not you await this.

    Awaiting it waits for every message, and returns their Results in order or raises BatchFailed.
    """

    def __init__(self, runs: list[tuple[Outcome, range]]) -> None:
        self._runs = runs

    def __await__(self) -> Generator[Any, None, list[Result]]:
        return self._wait().__await__()

    async def _wait(self) -> list[Result]:
        results: list[Result | Exception] = []
        for outcome, indexes in self._runs:
            results += await outcome.wait_all(indexes)
        if set(map(type, results)) - {Result}:
            raise BatchFailed(results)
        return cast(list[Result], results)
