"""Consumer groups, which divide partitions among their members and store committed offsets."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import Callable, Coroutine
from functools import partial
from time import monotonic
from typing import Self, Unpack

from pulsemq._arguments import to_int
from pulsemq._backoff import follow_redirects, retry
from pulsemq._cluster import TOPIC_GONE, Cluster, Place
from pulsemq._commit_requests import CommitRequests
from pulsemq._handler_loop import Call, HandlerLoop, current_call
from pulsemq._member import Member, time_to_close
from pulsemq._partition import Partition
from pulsemq._poll_limit import PollLimit
from pulsemq._protocol.commit_offset import CommitOffsetItem
from pulsemq._protocol.fetch_offsets import (
    FetchOffsetsItem,
    FetchOffsetsRequest,
    FetchOffsetsResponse,
)
from pulsemq._protocol.join_group import GroupKind
from pulsemq._reading import Reading
from pulsemq._recovery import Recovery
from pulsemq._tasks import log, shared, spawn, within
from pulsemq.errors import Code, Error, PartitionError, Refused
from pulsemq.options import Callback, ConsumerOptions, Start, require_positive
from pulsemq.record import Record

# Refusals of a commit after which the next assignment tells more.
_TOLD_OTHERWISE = {Code.STALE_EPOCH, *TOPIC_GONE}

# An application whose read has been pending for this many seconds is not about to commit.
_IDLE_READ = 1.0

_ONE_HANDLER_LOOP = (
    "a handler loop can't share its consumer with another loop or poll; "
    "use the concurrency option, or create one group consumer for each"
)


class GroupConsumer(Reading):
    """A member of a consumer group. Use handle, poll or `async for record in consumer`.

    A message counts as processed when its handler returns, or when you ask for the next one.
    Processed messages are committed periodically, during a rebalance and on close. The group
    resumes from the committed offsets.
    """

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        topics: tuple[str, ...],
        *,
        pattern: str = "",
        instance: str = "",
        session_timeout: float = 30.0,
        concurrency: int = 1,
        rebalance_timeout: float = 60.0,
        poll_interval: float = 300.0,
        commit_interval: float | None = 1.0,
        commit_start: bool | None = None,
        on_assigned: Callback | None = None,
        on_revoked: Callback | None = None,
        on_lost: Callback | None = None,
        **options: Unpack[ConsumerOptions],
    ) -> None:
        require_positive(poll_interval=poll_interval)
        require_positive(concurrency=to_int("concurrency", concurrency, "a number of partitions"))
        if commit_interval is not None:
            require_positive(commit_interval=commit_interval)
        timeouts = session_timeout, rebalance_timeout
        self._member = Member(
            cluster, self, group, GroupKind.STREAM, topics, pattern, instance, *timeouts
        )
        super().__init__(cluster, group, {"reset": "earliest", **options})
        self._rebalance_timeout = rebalance_timeout
        self._poll_interval, self._commit_interval = poll_interval, commit_interval
        self._poll_limit = PollLimit(poll_interval, rebalance_timeout)
        self._commits = CommitRequests(group)
        # A group that never commits must start at the latest record every time. With manual
        # commits, the SDK therefore stores nothing until it knows that the group commits.
        self._group_commits = commit_interval is not None or bool(commit_start)
        self._wants_start = commit_interval is None and commit_start is not False
        self._member.on_renewed = self._fetcher.arrived.notify
        self._fetcher.end_member = self._end_member
        self._reads = 0  # calls that are waiting for a record
        self._read_began = 0.0  # of the latest one
        self._concurrency = concurrency
        self._handler_loop: HandlerLoop | None = None
        self._calls: dict[Place, Call] = {}  # the handler's running calls
        self._prefetched.busy = self._calls
        self._closed_with: list[Partition] = []  # what the member owned when close was called
        self._abandoned: Partition | None = None  # of the last read, if close did not wait for it
        self._revoking = self._warned_abandoned = False
        self._committing_revoked = False  # the last commit of revoked partitions is in flight
        self._warned_late_ack = False
        self._on_assigned, self._on_revoked, self._on_lost = on_assigned, on_revoked, on_lost
        self._heard = 0.0  # when the application has begun or committed last
        self._moving = asyncio.Lock()  # an assignment, or the end
        self._committer: asyncio.Task[None] | None = None
        self._ending: asyncio.Task[None] | None = None

    async def begin(self) -> None:
        """Join the group now. Otherwise this happens on the first read."""
        if not self._begun and not self._closed:
            self._begun, self._heard = True, monotonic()
            self._member.start(self._fetcher.start_at)
            if self._commit_interval:
                self._committer = spawn(self._commit_often(self._commit_interval))

    def __aiter__(self) -> Self:
        """Start a loop. If the previous loop exited early, its current message is redelivered."""
        if (p := self._at_hand) and p.position != p.processed:
            self._restart(p, p.processed, p.processed_epoch)
        return self

    async def handle(self, handler: Callable[[Record], object]) -> None:
        """Call a handler for each message, until the consumer is closed.

        Each partition's messages are handled in order, and up to concurrency partitions at a time.
        A message is processed when the handler returns. If the handler raises an exception, this
        waits for the other calls and raises it, and the message is redelivered.

        Temporary errors, gaps and deleted topics are only logged. Canceling this call waits for the
        running handlers, and canceling it again cancels them. A handler that is not async runs on
        the event loop, so it must not block.
        """
        await self._handle(lambda records: handler(records[0]), 1)

    async def handle_batches(
        self, handler: Callable[[list[Record]], object], batch_size: int | None = None
    ) -> None:
        """Like handle, but call the handler with the buffered messages of one partition.

        Batches have the size of poll(batch_size). If the handler raises an exception, its whole
        batch is redelivered.
        """
        await self._handle(handler, batch_size)

    async def _handle(
        self,
        handler: Callable[[list[Record]], object],
        batch_size: int | None,
        *,
        interruptible: bool = True,
    ) -> None:
        if batch_size is not None:
            require_positive(batch_size=to_int("batch_size", batch_size, "a number of messages"))
        if self._handler_loop or self._reads:
            raise Error(_ONE_HANDLER_LOOP)
        self.__aiter__()  # which redelivers the last read's unfinished messages
        self._at_hand = self._reader = None
        self._poll_limit.polling(monotonic())
        self._asked.notify()
        self._handler_loop = HandlerLoop(self, handler, batch_size, interruptible=interruptible)
        try:
            await self._handler_loop.run(self._concurrency)
        finally:
            self._handler_loop, self._heard = None, monotonic()

    async def _next(self, yielding: bool = True) -> Partition | None:
        if self._handler_loop:
            raise Error(_ONE_HANDLER_LOOP)
        other = self._reader if self._reads else None
        if other and not other.cancelling() and self._commit_interval and not self._closed:
            raise Error(
                "another task or thread is reading from this consumer, and its message would be "
                "committed before it is processed; create one group consumer for each"
            )
        if self._abandoned and self._commit_interval:
            self._warn_abandoned(self._abandoned)
        return await super()._next(yielding)

    async def _wait_for_records(self, yielding: bool) -> Partition | None:
        self._reads, self._read_began = self._reads + 1, monotonic()
        try:
            return await super()._wait_for_records(yielding)
        finally:
            self._reads -= 1

    def _session_expired(self) -> bool:
        return monotonic() >= self._member.expires_at

    def _stuck(self) -> str | None:
        overdue = monotonic() - self._poll_interval
        limit = f"poll_interval is {self._poll_interval:g} seconds"
        if any(call.began < overdue for call in self._calls.values()):
            return f"a handler did not return in time; {limit}"
        reading = self._handler_loop or self._fetcher.arrived.waiting
        if reading or max(self._heard, self._turn_ends) >= overdue:
            return None
        return f"the application did not poll or commit in time; {limit}"

    async def _apply(self, given: dict[Place, int]) -> None:
        async with self._moving:
            gone = [p for p in self._partitions.values() if given.get(p.place) != p.owner_epoch]
            self._hold(gone)
            await within(self._rebalance_timeout * 3 / 4, self._wait_for_work(gone))
            await self._give_up(gone, self._rebalance_timeout / 5)
            new = [Partition(place, epoch, held=True) for place, epoch in given.items()]
            new = [p for p in new if _key(p) not in self._partitions and not self._closed]
            self._partitions.update({_key(p): p for p in new})
            await self._call(self._on_assigned, new)
            for p in new:
                p.held = self._closed
                self._fetcher.start(p)

    async def _wait_for_work(self, gone: list[Partition]) -> None:
        """Wait until the application has finished with partitions that are about to move."""
        await self._asked.until(lambda: not any(self._in_use(p) or p.acks.open for p in gone))
        if self._commit_interval or self._on_revoked or not self._group_commits:
            return
        while not self._closed and any(p.uncommitted_before(p.position) for p in self._owned(gone)):
            idle = monotonic() - self._read_began if self._reads else 0
            if idle >= _IDLE_READ:
                return
            await within(_IDLE_READ - idle, self._asked.wait())

    def _in_use(self, p: Partition) -> bool:
        call = self._calls.get(p.place)
        return p is self._at_hand or bool(call and not call.canceled)

    def _cancel_calls(self, partitions: list[Partition]) -> None:
        for p in partitions:
            if call := self._calls.get(p.place):
                call.cancel()
        self._asked.notify()

    async def _revoke(self, gone: list[Partition]) -> None:
        self._revoking = True
        try:
            await self._call(self._on_revoked, gone)
        finally:
            self._revoking = False
            for p in gone:
                p.surrendered |= self._on_revoked is not None

    async def _give_up(self, gone: list[Partition], seconds: float) -> None:
        self._cancel_calls(self._owned(gone))
        await self._revoke(self._owned(gone))
        gone = self._forget(gone)
        if self._commit_interval:
            await self._commit_revoked(gone, seconds)
        if not self._closed:
            self._warn_moved(gone)

    async def _commit_revoked(self, gone: list[Partition], seconds: float) -> None:
        self._committing_revoked = True
        try:
            commits = (retry(partial(self._commit, p), seconds) for p in gone)
            for error in filter(None, await asyncio.gather(*commits, return_exceptions=True)):
                log.warning(
                    "group %r could not commit, so messages will be redelivered: %s",
                    self._group,
                    error,
                )
        finally:
            self._committing_revoked = False
            self._asked.notify()

    def _warn_moved(self, partitions: list[Partition]) -> None:
        for p in partitions:
            if self._group_commits and p.uncommitted_before(p.position):
                log.warning(
                    "a partition has moved before its messages were committed; "
                    "its next consumer repeats them (%s)",
                    self._describe(p),
                )

    def _warn_abandoned(self, p: Partition) -> None:
        if not self._warned_abandoned and p.uncommitted_before(p.position):
            self._warned_abandoned = True
            log.warning(
                "the consumer was closed before its current messages were finished; "
                "the next consumer repeats them unless they are committed (%s)",
                self._describe(p),
            )

    def _describe(self, p: Partition) -> str:
        topic, number = _key(p)
        offset = max(p.committed, p.acks.began)
        return f"group {self._group!r}, topic {topic!r}, partition {number}, offset {offset}"

    def _owned(self, partitions: list[Partition]) -> list[Partition]:
        return [p for p in partitions if self._partitions.get(_key(p)) is p]

    def _forget(self, partitions: list[Partition]) -> list[Partition]:
        self._hold(partitions)
        self._touched.difference_update(partitions)
        return [self._partitions.pop(_key(p)) for p in self._owned(partitions)]

    def _lose(self, p: Partition) -> Coroutine[None, None, None]:
        """Stop reading a partition after STALE_EPOCH. The result calls on_lost."""
        self._member.doubt_assignment()
        return self._surrender([p])

    def _surrender(self, partitions: list[Partition]) -> Coroutine[None, None, None]:
        lost = self._forget(partitions)
        for p in lost:
            p.surrendered = True
        self._warn_moved(lost)
        self._cancel_calls(lost)
        return self._call(self._on_lost, lost)

    def _interrupted(self, error: Error) -> None:
        if not self._cluster.is_outage(error):
            self._raise_later(error)

    def _end_member(self, error: PartitionError, cause: Error) -> None:
        # Later polls raise the cause, because applications continue after a PartitionError.
        self._raise_later(error)
        self._member.fail(cause)

    async def _lose_all(self, failure: Error | None) -> None:
        await self._surrender(list(self._partitions.values()))
        self._fail(failure)

    async def _call(self, callback: Callback | None, partitions: list[Partition]) -> None:
        if callback is None or not partitions:
            return
        try:
            outcome = callback([_key(p) for p in partitions])
            if inspect.isawaitable(outcome):
                await outcome
        except Exception as e:  # the application's own: its loop gets it
            self._raise_later(e)

    def _start_of(self, p: Partition) -> Start:
        return self._member.start_of(p.place, self._fetcher.start_at)

    async def _locate(self, p: Partition) -> None:
        """Learn how far a partition was read, which ends the right of its former owner."""
        item = FetchOffsetsItem(p.place.topic_id, p.place.number, p.owner_epoch)
        async with self._cluster.leader("consume", p.place) as live:
            request = FetchOffsetsRequest(self._member.group, False, [item])
            found = (await live.ask(request, FetchOffsetsResponse)).items[0]
            if found.error.code == Code.STALE_EPOCH:
                spawn(self._lose(p))
                await asyncio.Future()  # _lose has canceled this task
            if found.error.code != Code.OFFSET_OUT_OF_RANGE:
                Refused.check(found.error)
        p.committed = found.committed
        if found.committed >= 0:
            self._begin_committing()
        new = found.committed < 0 and p.position < 0
        if p.position < 0:  # else the application has sought
            p.move(found.committed, found.last_epoch)
        if p.acks.unknown is not None:  # the broker has waited for that transaction to end
            p.acks.acked = max(p.acks.acked, min(found.committed, p.acks.unknown))
            p.acks.unknown, p.acks.rewind = None, False
            p.move(p.resume_offset())
        await super()._locate(p)
        if p.acks.began < 0:
            p.acks.began = p.position
        if new and self._fetcher.start_at == "latest":
            p.start = p.position
            self._commit_start(p)

    def _begin_committing(self) -> None:
        if not self._group_commits:
            self._group_commits = True
            for p in self._partitions.values():
                self._commit_start(p)

    def _commit_start(self, p: Partition) -> None:
        """Store the start, or the next owner would skip the messages that arrive until then."""
        if self._group_commits and p.start > p.committed:
            commit = partial(self._commit, p, p.start)
            shared(retry(commit, self._rebalance_timeout, retriable=lambda e: e.temporary))

    async def _continue_at(self, p: Partition, offset: int) -> None:
        """Commit the offset after a gap, so that a program that exits on the error can restart."""
        uncommitted = p.uncommitted_before(p.processed)
        await super()._continue_at(p, offset)
        if self._commit_interval or (self._group_commits and not uncommitted):
            committing = shared(follow_redirects(partial(self._commit, p, offset)))
            with contextlib.suppress(Error):  # a restart then reports the gap again
                await within(self._rebalance_timeout / 4, asyncio.shield(committing))

    async def commit(self) -> None:
        """Commit every message returned so far, including the current one, and wait until the
        commit is durable.

        It never covers a handler's running calls, even from inside one.
        It also stores the start position of partitions that have returned no message yet.
        This fails for a partition whose transaction is open, or has aborted since the last poll.
        After close, it raises STALE_EPOCH if another member has taken over, or if on_revoked ran.
        """
        if self._closed:  # the final commit may be storing the same offsets
            await self._asked.until(lambda: not self._committing_revoked)
        # An exception may have interrupted the abandoned record, and on_revoked can't know that.
        self._heard, p = monotonic(), self._at_hand or (None if self._revoking else self._abandoned)
        self._group_commits = True
        for touched in self._touched:
            self._prefetched.advance(touched)
        if p:
            p.processed, p.processed_epoch = p.position, p.position_epoch
        late = [q for q in self._closed_with if q.uncommitted_before(q.processed)]
        pending = list(dict.fromkeys(self._uncommitted() + [q for q in late if not q.surrendered]))
        blocked = [_key(q) for q in pending if q.acks.blocked]
        for error in await self._commit_all(pending):
            raise error
        for topic, number in blocked:
            raise Refused.of(
                Code.INVALID_TRANSACTION_STATE,
                f"the offset of topic {topic!r} partition {number} was not committed, because "
                "a transaction on its records is open or did not commit",
            )
        if any(q.surrendered and q.uncommitted_before(q.processed) for q in late):
            raise Refused.of(Code.STALE_EPOCH, "the consumer gave up its partitions when it closed")
        if p and p.committed < p.processed and not (self._owned([p]) or p in self._closed_with):
            raise Refused.of(Code.STALE_EPOCH, "the last message's partition was reassigned")

    def _uncommitted(self) -> list[Partition]:
        """Return the partitions that may need a commit, without visiting the idle ones."""
        pending = self._owned(
            [
                p
                for p in self._touched
                if p.processed > p.committed or p.acks.blocked or p is self._at_hand
            ]
        )
        self._touched = set(pending)
        return pending

    async def _commit_all(
        self, partitions: list[Partition], *, deferrable: bool = False
    ) -> list[BaseException]:
        commit = partial(self._commit, deferrable=deferrable)
        commits = (follow_redirects(partial(commit, p)) for p in partitions)
        return [error for error in await asyncio.gather(*commits, return_exceptions=True) if error]

    async def _commit(
        self, p: Partition, start: int | None = None, *, deferrable: bool = False
    ) -> None:
        """Commit the processed offset, or else the offset where reading starts."""
        offset, epoch = (p.processed, p.processed_epoch) if start is None else (start, -1)
        if not p.located or offset <= p.committed or (p.acks.blocked and start != p.start):
            return
        item = CommitOffsetItem(*p.place[1:], p.owner_epoch, offset, epoch, "")
        await self._cluster.fail_if_down("consume", p.place)  # waiting would delay the others
        async with self._cluster.leader("consume", p.place) as live:
            error = await self._commits.commit(live, item, deferrable)
            if error.code == Code.STALE_EPOCH:
                await asyncio.shield(spawn(self._lose(p)))  # it cancels a handler that commits
            if not error.offsets or offset >= error.offsets.earliest:  # else nothing is before it
                Refused.check(error)
        p.committed = max(p.committed, offset)
        self._asked.notify()  # a rebalance may be waiting

    async def _commit_often(self, interval: float) -> None:
        recovery = Recovery(self._cluster, f"the commits of group {self._group!r}")
        seen: set[int | None] = set()  # the codes since all commits last succeeded
        while True:
            await asyncio.sleep(interval)
            failures = await self._commit_all(self._uncommitted(), deferrable=not self._closed)
            errors = {e.code: e for e in failures if isinstance(e, Error)}
            if not errors:
                seen.clear()
                recovery.succeeded()
            for code, e in errors.items():
                if code in seen:
                    recovery.warn(e)
                elif isinstance(e, Refused) and code not in _TOLD_OTHERWISE:
                    self._interrupted(e)
                seen.add(code)

    async def close(self, timeout: float = 30.0) -> None:
        """Commit the processed messages and leave the group.

        This waits for the current message to be processed, unless the reading task is the
        caller or has ended. In that case, the message is redelivered if it was not committed. A
        static member (see the instance option) keeps its partitions until its session times out.

        It also waits for the running handlers, and cancels them at the timeout. If a handler calls
        this, it only begins the close.
        """
        if not self._reader or self._reader is asyncio.current_task() or timeout == 0:
            self._abandon()
        else:
            self._reader.add_done_callback(lambda _: self._abandon())
        await self._close(timeout)

    async def _close(self, timeout: float) -> None:
        if self._ending is None:
            self._stop_reading()
            self._closed_with = list(self._partitions.values())
            self._ending = spawn(self._end(monotonic() + timeout))
            if self._handler_loop:
                self._handler_loop.watch(self._ending)
        if (caller := current_call.get()) and caller in self._calls.values():
            if timeout > 0:
                return
            caller.task = None  # it has to finish closing the client
        if timeout <= 0:
            self._stop_waiting_for_calls()
        await asyncio.shield(self._ending)

    def _stop_waiting_for_calls(self) -> None:
        running = [call.partition for call in self._calls.values() if not call.canceled]
        for p in running:
            self._warn_abandoned(p)
        self._cancel_calls(running)

    def _abandon(self) -> None:
        self._abandoned, self._at_hand = self._at_hand or self._abandoned, None
        self._asked.notify()

    async def _end(self, deadline: float) -> None:
        def finished() -> bool:
            return not self._at_hand and all(call.canceled for call in self._calls.values())

        await within(deadline - monotonic(), self._asked.until(finished))
        self._stop_waiting_for_calls()
        if self._at_hand and self._group_commits:
            self._warn_abandoned(self._at_hand)
        self._abandon()
        if self._committer:
            self._committer.cancel()

        async def give_up_all() -> None:
            async with self._moving:
                await self._give_up(list(self._partitions.values()), time_to_close(deadline) * 0.9)

        await within(time_to_close(deadline), give_up_all())
        await self._member.close(deadline)
        if self._wants_start and any(p.committed < 0 <= p.start for p in self._closed_with):
            log.warning(
                "the group has no committed offset, so its next consumer starts at the latest "
                "message and skips those that arrive until then; set commit_start=True to store "
                "the start, or False if that is intended (group %r)",
                self._group,
            )
        self._cluster.users.discard(self)


def _key(p: Partition) -> tuple[str, int]:
    return p.place.topic, p.place.number
