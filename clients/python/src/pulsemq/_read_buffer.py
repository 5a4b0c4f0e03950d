"""The memory limit of a consumer."""

from __future__ import annotations

import asyncio
from collections import OrderedDict

_FETCHES_MAX = 64


class ReadBuffer:
    """Counts prefetched and requested bytes. Fetches that don't fit wait in order."""

    def __init__(self, fetch_bytes: int, limit: int) -> None:
        self._fetch_bytes, self._limit = fetch_bytes, limit
        self._prefetched = self._fetches = 0
        self._waiting: OrderedDict[asyncio.Future[None], bool] = OrderedDict()  # to long_poll

    def _fits(self, size: int) -> bool:
        return self._prefetched + self._fetches * self._fetch_bytes + size <= self._limit

    def can_fetch(self, long_poll: bool) -> bool:
        """Return whether a fetch fits. Only long polls may reserve the half that pushes need."""
        if not long_poll and 2 * self._fetches * self._fetch_bytes >= self._limit:
            return False
        return self._fetches < _FETCHES_MAX and self._fits(self._fetch_bytes)

    def can_accept(self, size: int) -> bool:
        """Return whether a push fits. It must not take the space that a fetch is waiting for."""
        reserve = self._fetch_bytes if self._waiting else 0
        return self._fits(size + reserve) or not (self._prefetched or self._fetches)

    async def begin_fetch(self, long_poll: bool) -> None:
        """Reserve space for a response until end_fetch."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = long_poll
        self._admit()
        try:
            await turn
        except asyncio.CancelledError:
            self._waiting.pop(turn, None)
            if not turn.cancelled():
                self.end_fetch()
            raise

    def end_fetch(self) -> None:
        self._fetches -= 1
        self._admit()

    def add(self, size: int) -> None:
        self._prefetched += size

    def remove(self, size: int) -> None:
        self._prefetched -= size
        self._admit()

    def _admit(self) -> None:
        while self._waiting and self.can_fetch(next(iter(self._waiting.values()))):
            turn, _ = self._waiting.popitem(last=False)
            if not turn.cancelled():
                self._fetches += 1
                turn.set_result(None)
