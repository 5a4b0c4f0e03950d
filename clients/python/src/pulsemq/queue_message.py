"""A record that is leased to the member of a queue group."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import monotonic
from typing import TYPE_CHECKING

from pulsemq._protocol.leased import LeasedRange
from pulsemq._protocol.settle import Settlement
from pulsemq._settler import Outcome
from pulsemq._tasks import fail
from pulsemq.errors import Code, Error
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq._leasing import LeasedPartition

_DAY = 86400
_REASON_BYTES_MAX = 1024


class QueueMessage:
    """A message that is this member's until it is settled. Its lease is extended meanwhile.

    Each way to settle it takes effect by itself, and may be awaited for the broker's answer.

    attempt: how often it has been delivered, with this time.
    last: when this attempt fails it is dead.
    lost: its lease could not be extended; somebody else may have it.
    """

    def __init__(
        self, source: LeasedPartition, record: Record, lease: LeasedRange, seconds: float
    ) -> None:
        self.record, self.key, self.value = record, record.key, record.value
        self.attempt, self.last = lease.attempt, lease.last
        self.settled = self.lost = False
        self._source, self._lease_seconds = source, seconds
        self._extend_at = monotonic() + seconds / 2
        self._extending = False
        self._begun: float | None = None

    def ack(self) -> asyncio.Future[None]:
        """It is done."""
        return self._awaited(Settlement.ACK)

    def nack(self, delay: float = 0, reason: str = "") -> asyncio.Future[None]:
        """It comes again after so many seconds, at most 7 days; 0 takes the topic's back-off."""
        return self._awaited(Settlement.NACK, min(max(delay, 0), 7 * _DAY), reason)

    def reject(self, reason: str = "") -> asyncio.Future[None]:
        """It goes to the dead-letter topic, whatever attempts are left."""
        return self._awaited(Settlement.REJECT, 0, reason)

    def release(self) -> asyncio.Future[None]:
        """It was not looked at: it is available at once, and this attempt does not count."""
        return self._awaited(Settlement.RELEASE)

    def extend(self, seconds: float = 0) -> asyncio.Future[None]:
        """Its lease begins anew, for 0.1 s to a day; 0 takes the length that it had."""
        self._lease_seconds = min(max(seconds or self._lease_seconds, 0.1), _DAY)
        return self._awaited(Settlement.EXTEND, self._lease_seconds)

    def _awaited(self, how: int, delay: float = 0, reason: str = "") -> asyncio.Future[None]:
        if self.settled:
            raise Error("the message has an outcome already")
        answer: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def done(error: Error | None) -> None:
            if error:
                fail(answer, error)
            elif not answer.done():
                answer.set_result(None)

        self._settle(how, done, delay, reason)
        return answer

    def _settle(
        self, how: int, done: Callable[[Error | None], None], delay: float = 0, reason: str = ""
    ) -> None:
        if self.settled:
            return
        if how == Settlement.EXTEND:
            self._extend_at = monotonic() + self._lease_seconds / 2
        else:
            self.settled = True
            self._source.forget(self)
        if reason:
            reason = reason.encode(errors="replace")[:_REASON_BYTES_MAX].decode(errors="ignore")
        what = (self.attempt, how, round(delay * 1000), reason)
        self._source.settler.add(Outcome(self.record.offset, what, done))

    def _keep(self) -> None:
        """Extend the lease on the application's behalf."""

        def done(error: Error | None) -> None:
            self._extending = False
            if error and error.code == Code.LEASE_LOST:
                self._lose()

        self._extending = True
        self._settle(Settlement.EXTEND, done, self._lease_seconds)

    def _lose(self) -> None:
        if not self.settled and not self.lost:
            self.lost = True
            self._source.forget(self)
