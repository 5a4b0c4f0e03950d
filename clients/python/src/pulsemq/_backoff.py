"""How long to wait after failures."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from weakref import WeakKeyDictionary

from pulsemq._tasks import within
from pulsemq.errors import Error, Refused, Unreachable

# The backoff after one of these errors ends when its event is set. The event is not an attribute,
# because applications pickle errors.
wakeups: WeakKeyDictionary[Error, asyncio.Event] = WeakKeyDictionary()


class Backoff:
    """Counts failures in a row. The wait doubles from least to most, and half of it is chance."""

    __slots__ = ("_failures", "_least", "_most")

    def __init__(self, least: float = 0.02, most: float = 1.0) -> None:
        self._least, self._most, self._failures = least, most, 0

    def reset(self) -> None:
        self._failures = 0

    @property
    def longest(self) -> bool:
        """Whether the waits have stopped growing."""
        return self._least * (1 << min(self._failures, 32)) >= self._most

    def next(self) -> float:
        wait = min(self._least * 2 ** min(self._failures, 32), self._most)
        self._failures += 1
        return random.uniform(wait / 2, wait)

    async def wait(self, cause: Exception | None = None) -> None:
        if not isinstance(cause, Error):
            await asyncio.sleep(self.next())
        elif not cause.redirected:
            least = cause.details.wait_ms / 1000 if isinstance(cause, Refused) else 0
            await within(max(self.next(), least), wakeups.get(cause, asyncio.Event()).wait())


async def follow_redirects[T](attempt: Callable[[], Awaitable[T]]) -> T:
    """Repeat an attempt only if it failed at a leader that has been replaced."""
    while True:
        try:
            return await attempt()
        except Error as e:
            if not e.redirected:
                raise


async def retry[T](
    attempt: Callable[[], Awaitable[T]],
    seconds: float | None = None,
    who: str = "the broker",
    *,
    retriable: Callable[[Error], bool] = lambda e: e.retriable,
) -> T:
    """Repeat an attempt while that may help. When the time is over, raise the last cause."""
    backoff, cause = Backoff(), None
    try:
        async with asyncio.timeout(seconds):
            while True:
                try:
                    return await attempt()
                except Error as e:
                    if not retriable(e):
                        raise
                    cause = e
                await backoff.wait(cause)
    except TimeoutError:
        pass
    raise cause or Unreachable(f"{who} did not respond within {seconds:.3g} s")
