"""The result of a batch of sends."""

import asyncio
from collections.abc import Callable, Container, Iterable
from functools import partial
from itertools import repeat

from pulsemq._tasks import Signal
from pulsemq._unreported import FailedMessages, Unreported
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

    def first_error(self, indexes: range, ignored: Container[int]) -> Exception | None:
        """Return the error of one of these messages, unless its index is ignored."""
        for part, result in self._parts:
            if isinstance(result, Exception):
                failed = range(max(part.start, indexes.start), min(part.stop, indexes.stop))
                if any(index not in ignored for index in failed):
                    return result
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
