"""The pending result of a send."""

from collections.abc import Callable, Generator
from itertools import chain, starmap
from typing import Any

from pulsemq._handler_call import running_call
from pulsemq._outcome import Observer, Outcome
from pulsemq.errors import BatchFailed
from pulsemq.record import Result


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
            raise _raising(self, result).with_traceback(None)
        return result

    def when_done(self, callback: Callable[[Result | Exception], None]) -> None:
        """Register a callback that receives the result or the error.

        If a handler registers it, a failure of this send doesn't fail the handler's call.
        """
        if not isinstance(callback, Observer):
            self._handled()
        if result := self._outcome.get(self._index):
            if isinstance(result, Exception) and not isinstance(callback, Observer):
                self._received()
            callback(result)
        else:
            self._outcome.callbacks.append((self._index, callback))

    def _received(self) -> None:
        self._outcome.received(range(self._index, self._index + 1))

    def _handled(self) -> None:
        if call := running_call():
            call.handled([(self._outcome, range(self._index, self._index + 1))])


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
            raise _raising(self, failure)
        return self._results()

    def _received(self) -> None:
        for outcome, indexes in self._runs:
            outcome.received(indexes)

    def _handled(self) -> None:
        if call := running_call():
            call.handled(self._runs)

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


def _raising(delivery: Delivery | BatchDelivery, error: Exception) -> Exception:
    """Return the error to raise in the task that has awaited a delivery."""
    delivery._handled()
    call = running_call()
    return call.raising(error) if call else error
