"""Taking and giving up a group's partitions: "Handovers" in docs/protocol/behaviour.md."""

import asyncio
import inspect
from collections.abc import Container, Coroutine
from contextvars import ContextVar
from functools import partial

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._committing import Committing
from pulsemq._handler_loop import Call
from pulsemq._partition import Partition, key_of
from pulsemq._reason import text_of
from pulsemq._tasks import log, within
from pulsemq.errors import Error
from pulsemq.options import Callback, ConsumerOptions

# The consumer whose on_revoked the calling code is part of.
revoking_consumer: ContextVar[HandingOver | None] = ContextVar("revoking_consumer", default=None)


class _AssignmentFailed(Error):
    """Ends a consumer whose on_assigned failed. It is permanent even if its cause is temporary."""

    __cause__: Exception

    def __init__(self, cause: Exception) -> None:
        super().__init__(f"on_assigned failed: {text_of(cause)}")
        self.__cause__ = cause


class HandingOver(Committing):
    """Applies a group's assignments, and waits for the application before a partition moves."""

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        options: ConsumerOptions,
        rebalance_timeout: float,
        commit_interval: float | None,
        commit_start: bool,
        on_assigned: Callback | None,
        on_revoked: Callback | None,
        on_lost: Callback | None,
    ) -> None:
        super().__init__(cluster, group, options, rebalance_timeout, commit_interval, commit_start)
        self._on_assigned, self._on_revoked, self._on_lost = on_assigned, on_revoked, on_lost
        self._reads = 0  # calls that are waiting for a record
        self._calls: dict[Place, Call] = {}  # the handler's running calls
        self._prefetched.busy = self._calls
        self._sending: set[Call] = set()  # calls that have returned, and wait for their sends
        self._hung: dict[Place, Call] = {}  # these keep a slot, but no longer their partition
        self._moving = asyncio.Lock()  # an assignment, or the end
        self._revoking = False
        self._committing_revoked = False  # the last commit of revoked partitions is in flight

    async def _wait_for_records(self, yielding: bool) -> Partition | None:
        self._reads += 1
        try:
            return await super()._wait_for_records(yielding)
        finally:
            self._reads -= 1

    async def _apply(self, given: dict[Place, int]) -> None:
        async with self._moving:
            gone = [p for p in self._partitions.values() if given.get(p.place) != p.owner_epoch]
            self._hold(gone)
            await within(
                self._rebalance_timeout * 3 / 4,
                self._asked.until(lambda: not self._is_working_on(gone)),
            )
            await self._give_up(gone, self._rebalance_timeout / 5)
            new = [Partition(place, epoch, held=True) for place, epoch in given.items()]
            new = [p for p in new if key_of(p) not in self._partitions and not self._closed]
            self._partitions.update({key_of(p): p for p in new})
            if (failure := await _invoke(self._on_assigned, new)) is not None:
                self._member.fail(_AssignmentFailed(failure))  # it may have missed a seek
                return
            for p in new:
                p.held = self._closed
                self._fetcher.start(p)

    def _is_working_on(self, partitions: list[Partition]) -> bool:
        """Return whether a rebalance must wait for the application."""
        self._watch_acks()
        used = self._in_use()
        # A revoke callback can write and ack the earlier reads, and a close doesn't wait for them.
        if not (self._on_revoked or self._closed):
            used.update(self._with_open_messages())
        return any(p in used or p.acks.open for p in partitions)

    def _in_use(self) -> set[Partition]:
        """Return the partitions of the handler's calls, and of the last read if it is open."""
        used = {c.partition for c in (*self._calls.values(), *self._sending) if not c.canceled}
        return used | {self._at_hand} if self._at_hand and self._last_read_is_open() else used

    def _cancel_calls(self, partitions: list[Partition]) -> None:
        for p in partitions:
            if call := self._calls.get(p.place):
                call.cancel()
        moving = set(partitions)
        for call in [call for call in self._sending if call.partition in moving]:
            self._sending.remove(call)
            self._give_back_call(call)
        self._asked.notify()

    def _give_back_call(self, call: Call) -> None:
        """Redeliver the messages of a call that has not succeeded."""
        p, start = call.partition, call.offsets.start
        self._apply_acks()
        if call.moves == p.moves:
            self._give_back(p, start)
        elif call in p.earlier_calls:
            p.earlier_calls.remove(call)
            if start < p.processed:
                p.acks.began = min(p.acks.began, start)
                self._restart(p, start)

    def _seek(self, p: Partition, offset: int) -> None:
        self._apply_acks()
        for call in self._sending:
            if call.partition is p and call.moves == p.moves:
                p.earlier_calls.add(call)
                if call.collects:
                    p.collected.copy(p.open, call.offsets.start, call.offsets.stop)
        super()._seek(p, offset)

    async def _continue_at(self, p: Partition, offset: int) -> None:
        for call in self._sending:  # a truncation gives their offsets to other messages
            if call.partition is p and call.offsets.stop > offset:
                call.offsets = range(call.offsets.start, offset)
                if not call.offsets:
                    call.moves = -1
                    p.earlier_calls.discard(call)
        await super()._continue_at(p, offset)

    async def _revoke(self, gone: list[Partition]) -> None:
        self._revoking, token = True, revoking_consumer.set(self)
        try:
            await self._call(self._on_revoked, gone)
        finally:
            revoking_consumer.reset(token)
            self._revoking = False
            for p in gone:
                p.surrendered |= self._on_revoked is not None

    async def _give_up(self, gone: list[Partition], seconds: float) -> None:
        interrupted = self._in_use() - {self._at_hand}  # their calls give their messages back
        self._cancel_calls(self._owned(gone))
        await self._revoke(self._owned(gone))
        gone = self._forget(gone)
        if self._closed and not self._partitions:
            self._wake = self._warn_late_ack
        if self._group_commits:
            await self._commit_revoked(gone, seconds)
        if not self._closed:
            self._warn_moved(gone, interrupted)

    async def _commit_revoked(self, gone: list[Partition], seconds: float) -> None:
        self._committing_revoked = True
        try:
            await self._commit_or_warn(gone, seconds)
        finally:
            self._committing_revoked = False
            self._asked.notify()

    async def _commit_or_warn(self, partitions: list[Partition], seconds: float) -> None:
        commits = (retry(partial(self._commit, p), seconds) for p in partitions)
        for error in filter(None, await asyncio.gather(*commits, return_exceptions=True)):
            log.warning(
                "group %r could not commit, so messages will be redelivered: %s", self._group, error
            )

    def _warn_late_ack(self) -> None:
        log.warning(
            "a message was acked after its consumer was closed; "
            "the next consumer repeats it unless it is committed (group %r)",
            self._group,
        )

    def _warn_moved(
        self, partitions: list[Partition], interrupted: Container[Partition] = ()
    ) -> None:
        for p in partitions:
            if p in interrupted or p.uncommitted_before(p.position):
                log.warning(
                    "a partition has moved before its messages were committed; "
                    "its next consumer repeats them (%s)",
                    self._describe(p),
                )

    def _describe(self, p: Partition) -> str:
        topic, number = key_of(p)
        offset = max(p.committed, p.acks.began)
        return f"group {self._group!r}, topic {topic!r}, partition {number}, offset {offset}"

    def _forget(self, partitions: list[Partition]) -> list[Partition]:
        self._apply_acks()
        self._hold(partitions)
        self._touched.difference_update(partitions)
        return [self._partitions.pop(key_of(p)) for p in self._owned(partitions)]

    def _lose(self, p: Partition) -> Coroutine[None, None, None]:
        self._member.doubt_assignment()
        return self._surrender([p])

    def _surrender(self, partitions: list[Partition]) -> Coroutine[None, None, None]:
        lost = self._forget(partitions)
        for p in lost:
            p.surrendered = True
        self._warn_moved(lost)
        self._cancel_calls(lost)
        return self._call(self._on_lost, lost)

    async def _lose_all(self, failure: Exception | None) -> None:
        await self._surrender(list(self._partitions.values()))
        if isinstance(failure, _AssignmentFailed):
            self._errors.appendleft(failure.__cause__)  # the first read raises the callback's error
        self._fail(failure)

    async def _call(self, callback: Callback | None, partitions: list[Partition]) -> None:
        if (failure := await _invoke(callback, partitions)) is not None:
            self._raise_later(failure)  # the application's own: its loop gets it


async def _invoke(callback: Callback | None, partitions: list[Partition]) -> Exception | None:
    """Call a rebalance callback, and return its exception."""
    if callback is None or not partitions:
        return None
    try:
        outcome = callback([key_of(p) for p in partitions])
        if inspect.isawaitable(outcome):
            await outcome
    except Exception as e:
        return e
    except asyncio.CancelledError as e:
        if (task := asyncio.current_task()) and task.cancelling():
            raise
        failure = Error("a rebalance callback awaited a task that was canceled")
        failure.__cause__ = e
        return failure
    return None
