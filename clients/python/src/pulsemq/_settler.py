"""Telling the leader of one partition what became of leased records."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._protocol.settle import SettledRange, SettleRequest, SettleResponse
from pulsemq._tasks import Signal, spawn
from pulsemq.errors import Code, Error, Refused

RANGES_MAX = 1024

# After these the outcomes go again, to whoever leads then, as after a connection that has ended.
_AGAIN = (Code.OVERLOADED, Code.NOT_LEADER, Code.PARTITION_UNAVAILABLE)


class Outcome(NamedTuple):
    offset: int
    what: tuple[int, int, int, str]  # attempt, settlement, delay in milliseconds, reason
    done: Callable[[Error | None], None]


class Settler:
    """Has one SETTLE unanswered at a time, with all the outcomes that have gathered."""

    def __init__(
        self, cluster: Cluster, group: str, member: str, place: Place, idle: Signal
    ) -> None:
        self._cluster, self._who, self._place, self._idle = cluster, (group, member), place, idle
        self._waiting: list[Outcome] = []
        self.after: asyncio.Future[Any] | None = None  # what has to be answered first
        self.busy = False

    def add(self, outcome: Outcome) -> None:
        self._waiting.append(outcome)
        if not self.busy:
            self.busy = True
            spawn(self._run())

    async def _run(self) -> None:
        while self._waiting:
            if self.after:
                await asyncio.wait([self.after])
            runs = self._take()
            ranges = [SettledRange(r[0].offset, r[-1].offset + 1, *r[0].what) for r in runs]
            seconds = self._cluster.settings.request_timeout
            try:
                errors = await retry(partial(self._send, ranges), seconds)
            except Error as e:
                errors = [e] * len(runs)
            for run, error in zip(runs, errors, strict=False):
                for outcome in run:
                    outcome.done(error)
        self.busy = False
        self._idle.notify()

    def _take(self) -> list[list[Outcome]]:
        """Gather neighbours with one outcome. A record's second one waits for the next request."""
        waiting, self._waiting = sorted(self._waiting, key=lambda o: o.offset), []
        runs = [[waiting[0]]]
        for outcome in waiting[1:]:
            last = runs[-1][-1]
            if outcome.offset == last.offset or len(runs) == RANGES_MAX:
                self._waiting.append(outcome)
            elif outcome.offset == last.offset + 1 and outcome.what == last.what:
                runs[-1].append(outcome)
            else:
                runs.append([outcome])
        return runs

    async def _send(self, ranges: list[SettledRange]) -> list[Error | None]:
        request = SettleRequest(*self._who, *self._place[1:], ranges)
        try:
            async with self._cluster.leader("consume", self._place) as live:
                answer = await live.ask(request, SettleResponse)
        except Refused as e:
            if e.code in _AGAIN:
                raise
            return [e] * len(ranges)
        return [Refused(r.error) if r.error.code else None for r in answer.ranges]
