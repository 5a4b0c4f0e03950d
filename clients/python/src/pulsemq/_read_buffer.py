"""The memory limit of a consumer."""

import asyncio
import heapq
import itertools
from collections.abc import Callable
from typing import NamedTuple

from pulsemq._partition import Partition
from pulsemq._tasks import Signal

_FETCHES_MAX = 64

# A response has at least one batch. Until one arrives, assume the default limit of a topic.
_FIRST_RESPONSE_BYTES = 1 << 20


class _Fetch(NamedTuple):
    turn: asyncio.Future[None]
    partition: Partition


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
        self._tickets = itertools.count()
        self._waiting: dict[int, _Fetch] = {}  # by ticket
        self._line: list[int] = []  # a heap of tickets, including some that no longer wait
        self._paused: dict[Partition, int] = {}  # tickets that have left the line until resume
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

    def _can_fetch(self) -> bool:
        """Return whether a fetch fits. Fetches leave half of the buffer to pushes."""
        if 2 * self._fetches * self._reserve >= self._limit:
            return False
        return self._fetches < _FETCHES_MAX and self._used() + self._reserve <= self._limit

    def can_accept(self, size: int) -> bool:
        """Return whether to keep a push. Those in transit may exceed the limit by half."""
        return self._used() + size <= self._limit * 3 // 2 or not self._used()

    def when_room(self, callback: Callable[[], None]) -> None:
        """Call a function once, as soon as the buffer is not full."""
        self._on_room.add(callback)
        self.admit()

    async def begin_fetch(self, p: Partition) -> None:
        """Reserve space for a response until end_fetch."""
        turn = asyncio.get_running_loop().create_future()
        ticket = next(self._tickets)
        self._waiting[ticket] = _Fetch(turn, p)
        heapq.heappush(self._line, ticket)
        self.admit()
        try:
            await turn
        except asyncio.CancelledError:
            self._forget(p, ticket)
            if turn.cancelled():
                self.admit()
            else:
                self.end_fetch()
            raise

    def _forget(self, p: Partition, ticket: int) -> None:
        self._waiting.pop(ticket, None)
        if self._paused.get(p) == ticket:
            del self._paused[p]
        if len(self._line) > 2 * len(self._waiting):
            self._line = sorted(t for t in self._line if t in self._waiting)

    def resume(self, p: Partition) -> None:
        """Return a partition's fetch to its place in the line."""
        if p in self._paused:
            heapq.heappush(self._line, self._paused.pop(p))
        self.admit()

    def end_fetch(self) -> None:
        self._fetches -= 1
        self.admit()

    def add(self, size: int) -> None:
        self._prefetched += size

    def remove(self, size: int) -> None:
        self._prefetched -= size
        self.admit()

    def _next_fetch(self) -> _Fetch | None:
        """Return the first fetch in the line, after removing paused and canceled ones."""
        while self._line:
            fetch = self._waiting.get(self._line[0])
            if fetch and not fetch.partition.paused:
                return fetch
            ticket = heapq.heappop(self._line)
            if fetch:
                self._paused[fetch.partition] = ticket
        return None

    def admit(self) -> None:
        """Give the free space to the subscriptions and fetches that wait for it."""
        while self._on_room and self._has_room_for_pushes():
            self._on_room.pop()()
        while self._line and (fetch := self._next_fetch()):
            turn = fetch.turn
            if not self._can_fetch():
                if self.starved:
                    self._reader.notify()
                return
            del self._waiting[heapq.heappop(self._line)]
            if not turn.cancelled():
                self._fetches += 1
                turn.set_result(None)
