"""Telling the leader of one partition what became of leased records."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from operator import itemgetter
from typing import Any

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._protocol.settle import SettledRange, SettleRequest, SettleResponse
from pulsemq._tasks import Signal, spawn
from pulsemq.errors import Code, Error, Refused

RANGES_MAX = 1024

# After these the outcomes go again, to whoever leads then, as after a connection that has ended.
_AGAIN = (Code.OVERLOADED, Code.NOT_LEADER, Code.PARTITION_UNAVAILABLE, Code.SHUTTING_DOWN)

# After these, no outcome was applied. Sent one at a time, only the invalid one fails.
_ONE_INVALID = (Code.INVALID_REQUEST, Code.INVALID_TIMEOUT)

What = tuple[int, int, int, str]  # attempt, settlement, delay in milliseconds, reason
Done = Callable[[Error | None], None]


class Settler:
    """Keeps one SETTLE in flight, with all the outcomes that have accumulated.

    A request with only automatic acks is deferrable. The broker may hold it, so any other outcome
    is sent in a second request instead of waiting for it.
    """

    def __init__(
        self, cluster: Cluster, group: str, member: str, place: Place, idle: Signal
    ) -> None:
        self._cluster, self._who, self._place, self._idle = cluster, (group, member), place, idle
        self._waiting: list[tuple[int, int, What, Done]] = []  # starts with [base, next)
        self.after: asyncio.Future[Any] | None = None  # the partition's removal, once stopped
        self._running = False
        self._deferring = False  # a deferrable request is in flight
        self._urgent = False  # the waiting outcomes must not be deferred
        self.timeout: float | None = cluster.settings.request_timeout

    @property
    def busy(self) -> bool:
        return self._running or self._deferring

    def add(
        self, offset: int, what: What, done: Done, count: int = 1, deferrable: bool = False
    ) -> None:
        self._waiting.append((offset, offset + count, what, done))
        if not deferrable or self.after:
            self._urgent = True
        if not self._running and (self._urgent or not self._deferring):
            self._running = True
            spawn(self._run())

    async def _run(self) -> None:
        while self._waiting and (self._urgent or not self._deferring):
            if self.after:
                await asyncio.wait([self.after])
            ranges, runs = self._take()
            if self._urgent or self.after:
                self._urgent = bool(self._waiting)
                _complete(runs, await self._settle(ranges))
            else:
                self._deferring = True
                spawn(self._defer(ranges, runs))
        self._running = False
        self._idle.notify()

    async def _defer(self, ranges: list[SettledRange], runs: list[list[Done]]) -> None:
        _complete(runs, await self._settle(ranges, deferrable=True))
        self._deferring = False
        if not self._running:
            self._running = True
            await self._run()

    def _take(self) -> tuple[list[SettledRange], list[list[Done]]]:
        """Merge adjacent equal outcomes into ranges. A job's second outcome has to wait."""
        waiting, self._waiting = sorted(self._waiting, key=itemgetter(0)), []
        ranges: list[SettledRange] = []
        runs: list[list[Done]] = []
        end, last = -1, None
        for offset, after, what, done in waiting:
            if offset < end or len(ranges) == RANGES_MAX:
                self._waiting.append((offset, after, what, done))
            elif offset == end and what == last:
                ranges[-1].next_offset = end = after
                runs[-1].append(done)
            else:
                end, last = after, what
                ranges.append(SettledRange(offset, end, *what))
                runs.append([done])
        return ranges, runs

    async def _settle(
        self, ranges: list[SettledRange], *, deferrable: bool = False
    ) -> list[Error | None]:
        try:
            send = partial(self._send, ranges, deferrable)
            return await retry(send, self.timeout, retriable=self._cluster.is_outage)
        except Error as e:
            return [e] * len(ranges)

    async def _send(self, ranges: list[SettledRange], deferrable: bool) -> list[Error | None]:
        request = SettleRequest(*self._who, *self._place[1:], ranges, deferrable=deferrable)
        try:
            async with self._cluster.leader("consume", self._place) as live:
                answer = await live.ask(request, SettleResponse)
        except Refused as e:
            if e.code in _AGAIN or e.code == Code.UNAUTHENTICATED:
                raise
            if e.code in _ONE_INVALID and len(ranges) > 1:
                return [(await self._settle([one]))[0] for one in ranges]
            return [e] * len(ranges)
        return [Refused(r.error) if r.error.code else None for r in answer.ranges]


def _complete(runs: list[list[Done]], errors: list[Error | None]) -> None:
    for run, error in zip(runs, errors, strict=False):
        for done in run:
            done(error)
