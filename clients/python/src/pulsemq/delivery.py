"""The pending result of a send."""

import asyncio
from collections.abc import Callable, Generator, Iterable
from functools import partial
from itertools import chain, repeat, starmap
from typing import Any

from pulsemq._tasks import Signal
from pulsemq._unreported import FailedMessages, Unreported
from pulsemq.errors import BatchFailed
from pulsemq.record import Result


class Observer(partial[None]):
    """A callback that doesn't pass errors to the application, such as an interceptor's."""


class Outcome:
    """The result of one batch. Its messages share it, because a future each would be too slow."""

    _failures: tuple[FailedMessages, ...] = ()
    loop: asyncio.AbstractEventLoop | None = None  # its producer's, once a handler has sent to it

    def __init__(self) -> None:
        # By the index of their first record; there are several when the batch was split.
        self._parts: list[tuple[range, Result | Exception]] = []
        self.callbacks: list[tuple[int, Callable[[Result | Exception], None]]] = []
        self.duplicates: dict[int, int] = {}  # by index: the offset of the first with its id
        self.has_errors = self.split = False
        self.changed = Signal()

    def set(self, indexes: range, first: Result | Exception) -> None:
        self.has_errors |= isinstance(first, Exception)  # first, because other threads read both
        self._parts.append((indexes, first))
        self.changed.notify()
        for index, callback in self.callbacks:
            if index in indexes and (result := self.get(index)):
                asyncio.get_running_loop().call_soon(callback, result)
        # A callback may refer to its Delivery, which would be a cycle. Other parts of a split batch
        # still need theirs.
        if self.callbacks:
            self.callbacks = [entry for entry in self.callbacks if entry[0] not in indexes]

    def fail(self, indexes: range, error: Exception, unreported: Unreported) -> None:
        """Set an error that counts as unreported until the application receives it."""
        self._failures += (FailedMessages(indexes, error, unreported),)
        for index, callback in self.callbacks:
            if index in indexes and not isinstance(callback, Observer):
                self.received(range(index, index + 1))
        self.set(indexes, error)

    def received(self, indexes: range) -> None:
        """Record that the application has received the errors of these messages."""
        for failure in self._failures:
            failure.received(indexes)

    def unreceived(self, indexes: range) -> Exception | None:
        """Return an error of these messages that the application has not received."""
        for failure in self._failures:
            if (error := failure.unreceived(indexes)) is not None:
                return error
        return None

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

    def has_all(self, indexes: range) -> bool:
        """Return whether all of these messages have a result or an error."""
        if not self._parts:
            return False
        if not (self.split or self.has_errors):
            return True
        left = len(indexes)
        for part, _ in self._parts:
            left -= max(min(part.stop, indexes.stop) - max(part.start, indexes.start), 0)
        return left == 0

    def get_all(self, indexes: range) -> Iterable[Result | Exception | None]:
        """Return the results of finished messages. They usually differ only in the offset."""
        alike = len(indexes) > 1 and not self.duplicates and len(self._parts) == 1
        first = self.get(indexes.start) if alike else None
        if not isinstance(first, Result) or first.offset is None:
            return map(self.get, indexes)
        offsets = range(first.offset, first.offset + len(indexes))
        rows = zip(repeat(first.topic), repeat(first.partition), offsets, *map(repeat, first[3:]))
        return map(tuple.__new__, repeat(Result), rows)


class Delivery:
    """A message that a producer has accepted.

    Await it to get its Result. The message is sent whether or not you do. If it fails, and you
    neither await it nor call when_done, the next flush or close raises SendsFailed.
    """

    __slots__ = ("_index", "_outcome")
    _is_send = True

    # The producer sets them: an __init__ would be one more call for each record.
    _outcome: Outcome
    _index: int

    def __await__(self) -> Generator[Any, None, Result]:
        while (result := self._outcome.get(self._index)) is None:
            yield from self._outcome.changed.wait().__await__()
        if isinstance(result, Exception):
            self._received()
            raise result.with_traceback(None)
        return result

    def when_done(self, callback: Callable[[Result | Exception], None]) -> None:
        """Register a callback that receives the result or the error."""
        if result := self._outcome.get(self._index):
            if isinstance(result, Exception) and not isinstance(callback, Observer):
                self._received()
            callback(result)
        else:
            self._outcome.callbacks.append((self._index, callback))

    def _received(self) -> None:
        self._outcome.received(range(self._index, self._index + 1))


class BatchDelivery:
    """The messages of one submit_batch call. They are sent whether or not you await this.

    Awaiting it waits for every message, and returns their Results in order or raises BatchFailed.
    """

    _is_send = True

    def __init__(self) -> None:
        self._runs: list[tuple[Outcome, range]] = []

    def _add(self, outcome: Outcome, start: int, count: int) -> None:
        stop = start + count
        if self._runs and self._runs[-1][0] is outcome and self._runs[-1][1].stop == start:
            start = self._runs.pop()[1].start
        self._runs.append((outcome, range(start, stop)))

    def __await__(self) -> Generator[Any, None, list[Result]]:
        if failure := (yield from self._wait().__await__()):
            self._received()
            raise failure
        return self._results()

    def _received(self) -> None:
        for outcome, indexes in self._runs:
            outcome.received(indexes)

    async def _wait(self) -> BatchFailed | None:
        failed = False
        for outcome, indexes in self._runs:
            if outcome._parts and not (outcome.split or outcome.has_errors):
                continue
            while not outcome.has_all(indexes):
                await outcome.changed.wait()
            if outcome.has_errors:  # they may belong to another call's messages
                failed |= any(isinstance(r, Exception) for r in outcome.get_all(indexes))
        return BatchFailed(self._results()) if failed else None

    def _results(self) -> list[Any]:
        return list(chain.from_iterable(starmap(Outcome.get_all, self._runs)))
