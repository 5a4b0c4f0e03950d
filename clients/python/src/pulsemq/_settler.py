"""Telling the leader of one partition what became of leased records."""

import asyncio
from collections.abc import Callable
from operator import itemgetter
from typing import Any

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._connection import Connection
from pulsemq._protocol.settle import SettledRange, Settlement, SettleRequest, SettleResponse
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import Signal, report_crash, spawn
from pulsemq.errors import Code, Error, Refused

RANGES_MAX = 1024

# After these the outcomes go again, to whoever leads then, as after a connection that has ended.
_AGAIN = (Code.OVERLOADED, Code.NOT_LEADER, Code.PARTITION_UNAVAILABLE, Code.SHUTTING_DOWN)

# After these, no outcome was applied. Sent one at a time, only the invalid one fails.
_ONE_INVALID = (Code.INVALID_REQUEST, Code.INVALID_TIMEOUT)

# After any other error, the broker may have stored the outcomes.
_NOT_APPLIED = (Code.OVERLOADED, *_ONE_INVALID)

# Losing one of these outcomes repeats no work.
_NO_RESULT = (Settlement.EXTEND, Settlement.RELEASE, Settlement.DECLINE)

What = tuple[int, int, int, str]  # attempt, settlement, delay in milliseconds, reason
Done = Callable[[Error | None], None]


class Settler:
    """Keeps one SETTLE in flight, with all the outcomes that have accumulated.

    A request with only background acks is deferrable. The broker may hold it, so any other outcome
    is sent in a second request instead of waiting for it.
    """

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        member: str,
        place: Place,
        idle: Signal,
        on_crash: Callable[[Error], None],
    ) -> None:
        self._cluster, self._who, self._place, self._idle = cluster, (group, member), place, idle
        self._on_crash = on_crash
        self._waiting: list[tuple[int, int, What, Done]] = []  # starts with [base, next)
        self.after: asyncio.Future[Any] | None = None  # the partition's removal, once stopped
        self.resuming = False  # new credit waits for the outcomes, so none is deferrable
        self.unconfirmed = 0  # jobs whose ack, nack or reject has neither succeeded nor failed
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
        if what[1] not in _NO_RESULT:
            self.unconfirmed += count
        if not deferrable or self.after:
            self._urgent = True
        if not self._running and (self._urgent or not self._deferring):
            self._running = True
            spawn(self._run())

    def stop(self, removal: asyncio.Future[Any]) -> None:
        """Send the remaining outcomes right after the partition's removal, and defer no more."""
        self.after = removal
        if self._waiting:
            self._urgent = True
            if not self._running:
                self._running = True
                spawn(self._run())

    async def _run(self) -> None:
        while self._waiting and (self._urgent or not self._deferring):
            if self.after:
                await asyncio.wait([self.after])
            ranges, runs = self._take()
            if self._urgent or self.after:
                self._urgent = bool(self._waiting)
                self._complete(ranges, runs, await self._settle(ranges))
            else:
                self._deferring = True
                spawn(self._defer(ranges, runs))
        self._running = False
        self._idle.notify()

    async def _defer(self, ranges: list[SettledRange], runs: list[list[Done]]) -> None:
        self._complete(ranges, runs, await self._settle(ranges, deferrable=True))
        self._deferring = False
        if not self._running:
            self._running = True
            await self._run()

    def _complete(
        self, ranges: list[SettledRange], runs: list[list[Done]], errors: list[Error | None]
    ) -> None:
        for sent, run, error in zip(ranges, runs, errors, strict=False):
            if sent.outcome not in _NO_RESULT:
                self.unconfirmed -= sent.next_offset - sent.base_offset
            for done in run:
                done(error)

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
        self, ranges: list[SettledRange], *, deferrable: bool = False, maybe_stored: bool = False
    ) -> list[Error | None]:
        """Return each range's result. maybe_stored says that an earlier request may have worked."""

        async def ask(live: Connection) -> SettleResponse:
            nonlocal maybe_stored
            defer = deferrable and not (maybe_stored or self.resuming)
            request = SettleRequest(*self._who, *self._place[1:], ranges, deferrable=defer)
            try:
                return await live.ask(request, SettleResponse)
            except Error as e:
                maybe_stored |= e.code not in _NOT_APPLIED
                raise

        async def send() -> list[Error | None]:
            try:
                async with self._cluster.leader("consume", self._place) as live:
                    answer = await ask(live)
            except Refused as e:
                if e.code in _AGAIN or e.code == Code.UNAUTHENTICATED:
                    raise
                if e.code in _ONE_INVALID and len(ranges) > 1:
                    return [(await self._settle([r], maybe_stored=maybe_stored))[0] for r in ranges]
                return [e] * len(ranges)
            return [
                _error_of(self._place, sent, got.error, maybe_stored) if got.error.code else None
                for sent, got in zip(ranges, answer.ranges, strict=False)
            ]

        try:
            return await retry(send, self.timeout, retriable=self._cluster.is_outage)
        except Error as e:
            return [e] * len(ranges)
        except Exception as e:  # a handler may be waiting for these results
            error = report_crash(e)
            self._on_crash(error)
            return [error] * len(ranges)


def _error_of(place: Place, sent: SettledRange, failure: Failure, maybe_stored: bool) -> Error:
    """The broker also returns LEASE_LOST for an outcome that it has already stored."""
    if not maybe_stored or failure.code != Code.LEASE_LOST or sent.outcome == Settlement.EXTEND:
        return Refused(failure)
    error = Refused.of(
        Code.LEASE_LOST,
        f"the outcome for topic {place.topic!r} partition {place.number} "
        f"offsets [{sent.base_offset}, {sent.next_offset}) may have been stored: "
        "it was resent after a connection loss or a leader change, "
        "and the job was already settled or delivered again; the application can continue",
    )
    error.maybe_settled = True
    return error
