"""Deciding when an idle partition may send a batch before its linger ends."""

from __future__ import annotations

import asyncio
import heapq
import itertools
from time import monotonic

# Batches linger once this many partitions are sending. With fewer, a stalled partition would delay
# the others. With no limit, keyed messages would be sent almost one at a time.
_SLOTS = 4


class SendSlots:
    """Counts a producer's sending partitions, and gives each free slot to the oldest batch.

    A batch whose linger has ended gets a slot even if none is free.
    """

    def __init__(self) -> None:
        self._taken = 0
        self._waiting: list[tuple[float, int, asyncio.Future[None]]] = []  # a heap, by due time
        self._order = itertools.count()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due = 0.0

    def request(self, due: float) -> asyncio.Future[None] | None:
        """Take a slot now, or return a future that is granted one by the time due."""
        if (self._taken < _SLOTS and not self._waiting) or due <= monotonic():
            self._taken += 1
            return None
        slot = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiting, (due, next(self._order), slot))
        self._dispatch()
        return slot

    def grant(self, slot: asyncio.Future[None] | None) -> None:
        """Grant a request now, if it is still waiting."""
        if slot and not slot.done():
            self._taken += 1
            slot.set_result(None)

    def take(self) -> None:
        """Take a slot even if none is free."""
        self._taken += 1

    def release(self) -> None:
        self._taken -= 1
        if self._waiting and self._taken < _SLOTS:
            # The caller first gets to queue its next batch, which may be the oldest.
            asyncio.get_running_loop().call_soon(self._dispatch)

    def _dispatch(self) -> None:
        waiting, now = self._waiting, monotonic()
        while waiting and (self._taken < _SLOTS or waiting[0][0] <= now):
            self.grant(heapq.heappop(waiting)[2])
        if waiting and (not self._timer or waiting[0][0] < self._timer_due):
            if self._timer:
                self._timer.cancel()
            self._timer_due = waiting[0][0]
            self._timer = asyncio.get_running_loop().call_later(self._timer_due - now, self._expire)

    def _expire(self) -> None:
        self._timer = None
        self._dispatch()
