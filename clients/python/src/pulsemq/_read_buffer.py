"""The memory limit of a consumer."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable

from pulsemq._partition import Partition
from pulsemq._tasks import Signal

_FETCHES_MAX = 64

# A response has at least one batch. Until one arrives, assume the default limit of a topic.
_FIRST_RESPONSE_BYTES = 1 << 20


class ReadBuffer:
    """Counts prefetched and requested bytes.

    Fetches that don't fit wait in order. A paused partition's fetch waits too, and keeps its place.
    """

    def __init__(self, fetch_bytes: int, limit: int, reader: Signal) -> None:
        """reader is notified when the buffer is starved, so that it can make room."""
        self._fetch_bytes, self._limit, self._reader = fetch_bytes, limit, reader
        self._prefetched = self._fetches = 0
        self._reserve = 0  # bytes for each fetch
        self.expect(_FIRST_RESPONSE_BYTES)
        # Each waiting fetch has its partition, and whether it is a long poll.
        self._waiting: OrderedDict[asyncio.Future[None], tuple[Partition, bool]] = OrderedDict()
        self._on_room: set[Callable[[], None]] = set()

    def expect(self, size: int) -> None:
        """Reserve room for responses of this size. Earlier, larger ones are gradually forgotten."""
        self._reserve = min(max(size, self._fetch_bytes, self._reserve * 3 // 4), self._limit)

    def _used(self) -> int:
        return self._prefetched + self._fetches * self._reserve

    def _has_room_for_pushes(self) -> bool:
        """Pushes must not keep taking the space that a fetch is waiting for."""
        needed = self._reserve if self._next_fetch() else self._fetch_bytes
        return self._used() + needed <= self._limit

    @property
    def starved(self) -> bool:
        """Whether the prefetched records alone keep a fetch waiting."""
        return self._prefetched + self._reserve > self._limit and self._next_fetch() is not None

    def can_fetch(self, long_poll: bool) -> bool:
        """Return whether a fetch fits. Only long polls may reserve the half that pushes need."""
        if not long_poll and 2 * self._fetches * self._reserve >= self._limit:
            return False
        return self._fetches < _FETCHES_MAX and self._used() + self._reserve <= self._limit

    def can_accept(self, size: int) -> bool:
        """Return whether to keep a push. Those in transit may exceed the limit by half."""
        return self._used() + size <= self._limit * 3 // 2 or not self._used()

    def when_room(self, callback: Callable[[], None]) -> None:
        """Call a function once, as soon as the buffer is not full."""
        self._on_room.add(callback)
        self.admit()

    async def begin_fetch(self, p: Partition, long_poll: bool) -> None:
        """Reserve space for a response until end_fetch."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = p, long_poll
        self.admit()
        try:
            await turn
        except asyncio.CancelledError:
            self._waiting.pop(turn, None)
            if turn.cancelled():
                self.admit()
            else:
                self.end_fetch()
            raise

    def end_fetch(self) -> None:
        self._fetches -= 1
        self.admit()

    def add(self, size: int) -> None:
        self._prefetched += size

    def remove(self, size: int) -> None:
        self._prefetched -= size
        self.admit()

    def _next_fetch(self) -> asyncio.Future[None] | None:
        return next((turn for turn, (p, _) in self._waiting.items() if not p.paused), None)

    def admit(self) -> None:
        """Give the free space to the subscriptions and fetches that wait for it."""
        while self._on_room and self._has_room_for_pushes():
            self._on_room.pop()()
        while self._waiting and (turn := self._next_fetch()):
            _, long_poll = self._waiting[turn]
            if not self.can_fetch(long_poll):
                if self.starved:
                    self._reader.notify()
                return
            del self._waiting[turn]
            if not turn.cancelled():
                self._fetches += 1
                turn.set_result(None)
