"""A job that is leased to a worker."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, Literal, overload

from pulsemq._attributes import span
from pulsemq._protocol.leased import LeasedRange
from pulsemq._protocol.settle import Settlement
from pulsemq._reason import cut
from pulsemq._row import KEY, OFFSET, VALUE, LazyRecord, Row
from pulsemq.errors import Code, Error
from pulsemq.serializer import Serializer

if TYPE_CHECKING:
    from pulsemq._leasing import LeasedPartition
    from pulsemq.transaction import Transaction


_DAY = 86400


class QueueMessage(LazyRecord):
    """A job that is leased to this worker. The lease is renewed until you settle the job.

    ack, nack, reject, release and snooze take effect without being awaited. Await them to wait for
    the broker's confirmation, which follows the fsync. That raises LEASE_LOST if the job was
    already settled or delivered again. If the error's maybe_settled is true, the outcome may have
    been stored anyway. Repeating such a call returns the first one's result.

    Attributes:
        attempt: The number of this delivery attempt, starting at 1.
        last: Whether this is the final attempt. If it fails, the job is dead-lettered.
        lost: Whether the lease was lost, or has expired during an outage. Another worker may
            then have the job.
    """

    key: bytes | None
    value: bytes | None
    attempt: int
    last: bool
    settled: bool
    _source: LeasedPartition
    _arrived_at: float
    _begun: float | None  # when the application received it
    _lease_seconds: float
    _extend_at: float

    # Most jobs never change these, and defaults in the class make a job cheaper to create.
    lost = False
    _extending = False
    _renewed_until: float | None = None  # the end of the lease, once a renewal is confirmed
    _answered: tuple[int, float, asyncio.Future[None]] | None = None  # for a repeated outcome
    _transaction: Transaction | None = None  # the open one that acks it
    _holding = False  # the broker may hold it for that transaction, so renewals can fail
    _deferred: Callable[[], None] | None = None  # the outcome of a loop that has moved on
    _uncommitted = ""  # why its transaction failed; turns a background ack into a nack

    @classmethod
    def _for_lease(
        cls, source: LeasedPartition, rows: list[Row], lease: LeasedRange, seconds: float
    ) -> list[QueueMessage]:
        """Create a job for each record. An __init__ would be one more call for each job."""
        now = monotonic()
        jobs, extend_at = [], now + seconds / 2
        for row in rows:
            job = cls()
            job._row, job.key, job.value = row, row[KEY], row[VALUE]
            job.attempt, job.last, job.settled = lease.attempt, lease.last, False
            job._source, job._arrived_at, job._begun = source, now, None
            job._lease_seconds, job._extend_at = seconds, extend_at
            jobs.append(job)
        return jobs

    @overload
    def decode[T](self, kind: type[T] | Serializer[T]) -> T: ...

    @overload
    def decode(self, kind: object) -> Any: ...  # a union or another type that is not a class

    def decode(self, kind: Any) -> Any:
        """Deserialize the value with a serializer, or as JSON if kind is a type.

        Raises Undecodable. In a handler, that fails the job. After its final attempt, the job is
        dead-lettered, or snoozed for a minute if the topic has no dead-letter topic.
        """
        return self.record.decode(kind)

    @overload
    def ack(self, *, wait: Literal[True] = True) -> asyncio.Future[None]: ...

    @overload
    def ack(self, *, wait: Literal[False]) -> None: ...

    def ack(self, *, wait: bool = True) -> asyncio.Future[None] | None:
        """Mark the job as done. Await the result to wait until the broker has fsynced the ack.

        wait=False is much faster, and has no result. The ack is sent in the background, and a
        failure goes to on_error. A job that you have settled or passed to a transaction keeps that
        outcome.
        """
        if wait:
            return self._awaited(Settlement.ACK)
        self._settle(Settlement.ACK, self._source._queue._report, 0, "", True)
        return None

    def nack(self, delay: float = 0, reason: str = "") -> asyncio.Future[None]:
        """Retry the job after delay seconds, up to 7 days. 0 uses the queue's backoff."""
        if not 0 <= delay <= 7 * _DAY:
            raise ValueError(f"delay is {delay}; it must be between 0 and 7 days")
        return self._awaited(Settlement.NACK, delay, reason)

    def reject(self, reason: str = "") -> asyncio.Future[None]:
        """Dead-letter the job immediately, even if it has attempts left."""
        return self._awaited(Settlement.REJECT, 0, reason)

    def release(self) -> asyncio.Future[None]:
        """Return the job to the queue immediately, without counting the attempt."""
        return self._awaited(Settlement.RELEASE)

    def snooze(self, delay: float | timedelta) -> asyncio.Future[None]:
        """Deliver the job again after delay seconds, up to 7 days, without counting the attempt."""
        ms = span("delay", delay)
        if not 0 < ms <= 7 * _DAY * 1000:
            raise ValueError(f"delay is {delay}; it must be more than 0 and at most 7 days")
        return self._awaited(Settlement.RELEASE, ms / 1000)

    def extend(self, seconds: float = 0) -> asyncio.Future[None]:
        """Renew the lease. The duration is 0.1 seconds to 1 day, or 0 for the previous one."""
        if seconds and not 0.1 <= seconds <= _DAY:
            raise ValueError(f"seconds is {seconds}; it must be 0, or between 0.1 and 1 day")
        self._lease_seconds = seconds or self._lease_seconds
        return self._awaited(Settlement.EXTEND, self._lease_seconds)

    def _is_leased(self, now: float) -> bool:
        """Return whether the job is unsettled and its latest lease has not ended."""
        return not (self.settled or self.lost) and now < self._extend_at + self._lease_seconds / 2

    def _lose_if_expired(self, now: float) -> None:
        """Lose a running job whose last confirmed lease has ended during an outage."""
        if self._source._queue._member.outage_max is None:  # its leases outlast any outage
            return
        if now >= (self._renewed_until or self._arrived_at + self._lease_seconds):
            self._lose("its lease has expired while the broker was unreachable")

    def _require_unsettled(self) -> None:
        self._source._queue._apply_acks()
        if self.settled:
            raise Error("the message was already settled")
        if self._transaction:
            raise Error("the message was already acked in a transaction that is still open")

    def _end_transaction(self, failure: Error | None) -> None:
        deferred = self._deferred
        self._transaction, self._deferred, self._holding = None, None, False
        if failure is None:
            self.settled = True
            self._source.forget(self)
            return
        self._uncommitted = str(failure)
        if deferred:
            deferred()

    def _awaited(self, how: int, delay: float = 0, reason: str = "") -> asyncio.Future[None]:
        if (first := self._answered) and first[:2] == (how, delay) and not first[2].cancelled():
            return first[2]
        if self._transaction and how not in (Settlement.ACK, Settlement.EXTEND):
            self._transaction._decline(self)
        if how != Settlement.EXTEND or self.settled:
            self._require_unsettled()
            self._uncommitted = ""
        answer: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def done(error: Error | None) -> None:
            if answer.done():
                self._source._queue._report(error)
            elif error:
                answer.set_exception(error)  # asyncio logs it unless it is awaited
            else:
                answer.set_result(None)

        if how != Settlement.EXTEND:
            self._answered = how, delay, answer
        self._settle(how, done, delay, reason)
        return answer

    def _settle(
        self,
        how: int,
        done: Callable[[Error | None], None],
        delay: float = 0,
        reason: str = "",
        deferrable: bool = False,
    ) -> None:
        if self.settled:
            return
        if how == Settlement.EXTEND:
            self._extend_at = monotonic() + self._lease_seconds / 2
            done = partial(self._extended, monotonic() + delay, done)
        elif self._transaction:
            self._deferred = self._deferred or partial(self._settle, how, done, delay, reason)
            return
        else:
            if how == Settlement.ACK and self._uncommitted:
                how, reason, deferrable = Settlement.NACK, self._uncommitted, False
            self.settled = True
            self._source.forget(self)
        if reason:
            reason = cut(reason)
        what = (self.attempt, how, round(delay * 1000) if delay else 0, reason)
        self._source.settler.add(self._row[OFFSET], what, done, 1, deferrable)

    def _extended(
        self, until: float, done: Callable[[Error | None], None], error: Error | None
    ) -> None:
        if not error:
            self._renewed_until = until
        elif error.retriable:
            self._lose_if_expired(monotonic())
        done(error)

    def _keep(self) -> None:
        """Extend the lease on the application's behalf, or reclaim the rest of the last one."""

        def done(error: Error | None) -> None:
            self._extending = False
            if error and error.code == Code.LEASE_LOST:
                self._lose("the broker returned LEASE_LOST")

        self._extending = True
        now, extend_at = monotonic(), self._extend_at
        if self._begun is None or now - self._begun <= self._source._queue._handle_timeout:
            self._settle(Settlement.EXTEND, done, self._lease_seconds)
        else:  # otherwise, repeated reconnects would keep a hung job forever
            left = extend_at + self._lease_seconds / 2 - now
            self._settle(Settlement.EXTEND, done, min(max(left, 0.1), self._lease_seconds))
            self._extend_at = extend_at

    def _lose(self, cause: str) -> None:
        if not self.settled and not self.lost and not self._holding:
            self.lost = True
            if self._begun is not None:
                self._source._queue._lost_leases.add(self, cause)
            self._source.forget(self)
