"""Consumer groups, which divide partitions among their members and store committed offsets."""

import asyncio
from collections.abc import AsyncIterator, Callable
from time import monotonic
from typing import Unpack

from pulsemq._arguments import reject_generator, to_int
from pulsemq._cluster import Cluster
from pulsemq._group_loop import AsyncLoop
from pulsemq._handler_call import current_call
from pulsemq._handler_loop import Call, HandlerLoop
from pulsemq._handover import HandingOver, revoking_consumer
from pulsemq._member import Member, time_to_close
from pulsemq._open_offsets import END
from pulsemq._partition import Partition, key_of
from pulsemq._poll_limit import PollLimit
from pulsemq._protocol.join_group import GroupKind
from pulsemq._tasks import log, spawn, supervise, within
from pulsemq.errors import Code, Error, PartitionError, Refused, Unfinished
from pulsemq.options import Callback, ConsumerOptions, require_positive
from pulsemq.record import Record

_ONE_HANDLER_LOOP = (
    "a handler loop can't share its consumer with another loop or poll; "
    "use the concurrency option, or create one group consumer for each"
)


class GroupConsumer(HandingOver):
    """A member of a consumer group. Use handle, poll or `async for record in consumer`.

    A message is processed when its handler succeeds, or when you ack it. Processed messages are
    committed periodically, during a rebalance and on close. The group resumes from the committed
    offsets.

    A read raises Unfinished if the previous one has an unacked message, which is then redelivered.
    With commit_interval=None, each message may stay unacked for poll_interval.

    After a for loop's break or exception, the next read returns its unacked message again. If you
    keep the iterator, or call next on the consumer, commit still counts as an ack of the last read.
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
        commit_start: bool = True,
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
        super().__init__(
            cluster,
            group,
            {"reset": "earliest", **options},
            rebalance_timeout,
            commit_interval,
            commit_start,
            on_assigned,
            on_revoked,
            on_lost,
        )
        self._poll_interval = poll_interval
        self._poll_limit = PollLimit(poll_interval, rebalance_timeout)
        self._member.on_renewed = self._fetcher.arrived.notify
        self._fetcher.end_member = self._end_member
        self._fetcher.on_crash = self._member.fail
        self._concurrency = concurrency
        self._handler_loop: HandlerLoop | None = None
        self._abandoned: Partition | None = None  # of the last read, if close did not wait for it
        self._warned_abandoned = False
        self._heard = 0.0  # when the application has begun or committed last
        self._committer: asyncio.Task[None] | None = None
        self._ending: asyncio.Task[None] | None = None

    async def begin(self) -> None:
        """Join the group now. Otherwise this happens on the first read."""
        if not self._begun and not self._closed:
            self._begun, self._heard = True, monotonic()
            self._member.start(self._fetcher.start_at)
            self._committer = supervise(self._commit_often(), self._member.fail)

    def __aiter__(self) -> AsyncIterator[Record]:
        """Start a loop. If the previous loop exited early, its unacked message is redelivered."""
        self._start_loop()
        return AsyncLoop(self)

    async def handle(self, handler: Callable[[Record], object]) -> None:
        """Call a handler for each message, until the consumer is closed.

        Each partition's messages are handled in order, and up to concurrency partitions at a time.
        A message is processed when the handler has returned and its sends are stored. If the
        handler raises an exception, or one of its sends fails unobserved, this waits for the other
        calls and raises that error. The message is then redelivered.

        A rebalance waits for a call for three quarters of rebalance_timeout, and the consumer
        leaves its group after poll_interval. Both cancel the call, and its message is redelivered.

        To handle a failed send, await it and catch its error before the handler returns. If another
        task awaits the send, that task must catch the error and end, or the handler must await it.
        An error that reaches the handler through a TaskGroup still fails the call.

        Temporary errors, gaps and deleted topics are only logged. Canceling this call waits for the
        running handlers, and canceling it again cancels them. A handler that is not async runs on
        the event loop, so it must not block.
        """
        reject_generator(handler)
        await self._handle(lambda records: handler(records[0]), 1)

    async def handle_batches(
        self, handler: Callable[[list[Record]], object], batch_size: int | None = None
    ) -> None:
        """Like handle, but call the handler with the buffered messages of one partition.

        Batches have the size of poll(batch_size). If the handler raises an exception, its whole
        batch is redelivered.
        """
        reject_generator(handler)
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
        self._give_back_loop_message()
        self._at_hand = self._reader = self._polled = None
        if (unacked := self._with_open_messages()) and not self._closed:
            raise self._unfinished(unacked, "before the handler loop started")
        self._backoff.reset()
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
        if other and not other.cancelling() and not self._manual and not self._closed:
            raise Error(
                "another task or thread is reading from this consumer; create one group consumer "
                "for each, or pass commit_interval=None"
            )
        if p := self._abandoned:
            self._apply_acks()
            self._abandoned = None
            if p.open.first(self._last_base):
                self._warn_abandoned(p)
        return await super()._next(yielding)

    def _is_polling(self) -> bool:
        return self._reads > 0 and not self._handler_loop

    def _session_expired(self) -> bool:
        return monotonic() >= self._member.expires_at

    def _stuck(self) -> str | None:
        overdue = monotonic() - self._poll_interval
        limit = f"poll_interval is {self._poll_interval:g} seconds"
        if self._handler_loop:
            self._handler_loop.detach_hung_calls()
        running = [*self._calls.values(), *self._hung.values()]
        calls = [call for call in running if not call.canceled]
        looping = self._handler_loop and not self._handler_loop.stopping
        if not looping or len(running) - len(calls) >= self._concurrency:
            calls = running  # the canceled calls leave no slot for another
        if any(call.began < overdue for call in calls):
            return f"a handler did not return in time; {limit}"
        reading = self._handler_loop or self._fetcher.arrived.waiting
        if reading or max(self._heard, self._turn_ends) >= overdue:
            return None
        return f"the application did not poll or commit in time; {limit}"

    def _warn_abandoned(self, p: Partition) -> None:
        if not self._warned_abandoned and p.uncommitted_before(p.position):
            self._warned_abandoned = True
            log.warning(
                "the consumer was closed before its current messages were finished; "
                "the next consumer repeats them unless they are committed (%s)",
                self._describe(p),
            )

    def _end_member(self, error: PartitionError, cause: Error) -> None:
        # Later polls raise the cause, because applications continue after a PartitionError.
        self._raise_later(error)
        self._member.fail(cause)

    async def commit(self) -> None:
        """Ack the messages of the last read, commit, and wait until the commit is durable.

        If a message of an earlier read, or of a loop that has exited, is unacked, this stores the
        offsets before it, raises Unfinished, and the message is redelivered.
        It also covers the handler calls that have returned, so it first waits for their sends.
        It never acks a handler's message, or the last read if on_revoked is the caller.
        It also stores the start position of partitions that have returned no message yet.
        After a temporary error, the commit is retried in the background. After STALE_EPOCH, the
        partition's new owner receives the messages again.
        This fails for a partition whose transaction is open, or has aborted since the last poll.
        After close, it raises STALE_EPOCH if another member has taken over, or if on_revoked
        has started and is not the caller.
        """
        await self._cover_returned_calls()
        # The last commit of revoked partitions may be storing the same offsets.
        await self._asked.until(lambda: not self._committing_revoked)
        self._heard = monotonic()
        self._apply_acks()
        self._has_acked = True
        p, discarded = self._ack_last_read()
        unfinished = self._give_back_unacked()
        for touched in self._touched:
            self._prefetched.advance(touched)
        late = [q for q in self._closed_with.values() if q.uncommitted_before(q.processed)]
        pending = list(dict.fromkeys(self._uncommitted() + [q for q in late if not q.surrendered]))
        blocked = [key_of(q) for q in pending if q.acks.blocked]
        for error in await self._commit_all(pending):
            raise error
        if unfinished:
            raise unfinished
        for topic, number in blocked:
            raise Refused.of(
                Code.INVALID_TRANSACTION_STATE,
                f"the offset of topic {topic!r} partition {number} was not committed, because "
                "a transaction on its records is open or did not commit",
            )
        if discarded or any(q.surrendered and q.uncommitted_before(q.processed) for q in late):
            raise Refused.of(Code.STALE_EPOCH, "the consumer gave up its partitions when it closed")
        moved = p and not (self._owned([p]) or p in self._closed_with.values())
        if p and moved and p.uncommitted_before(p.position):
            raise Refused.of(Code.STALE_EPOCH, "the last message's partition was reassigned")

    async def _cover_returned_calls(self) -> None:
        """Let a commit store the calls that have returned, but not those that return meanwhile."""
        for p in (*self._touched, *self._closed_with.values()):
            if not p.acks.blocked:
                p.collected.runs.clear()
        returned = self._sending.copy()
        for call in returned:
            call.collects = False
        await self._asked.until(lambda: returned.isdisjoint(self._sending))

    def _ack_last_read(self) -> tuple[Partition | None, bool]:
        """Return the partition of the acked read, and whether on_revoked may have discarded it."""
        p = self._at_hand or self._abandoned
        discarded = False
        if self._revoking and revoking_consumer.get() is self:
            p = None  # the application may still be working on it, or may have failed
        elif p and p is self._abandoned and (self._revoking or p.surrendered):
            discarded, p = p.uncommitted_before(p.position), None
        elif p and not p.acks.blocked and not self._loop_exited and p.open.first(self._last_base):
            p.open.close(self._last_base, END)
            self._looped = None
            self._backoff.reset()
            self._asked.notify()
        return p, discarded

    def _give_back_unacked(self) -> Unfinished | None:
        """Give back the messages that a commit can't ack, and return the error for them."""
        last = self._at_hand or self._abandoned
        open_ones = [] if self._handler_loop else self._with_open_messages()
        if earlier := [q for q in open_ones if q is not last or q.processed < self._last_base]:
            later = [q for q in open_ones if q not in earlier]
            when = "before commit(), which acks only the last read"
            return self._unfinished(earlier + later, when)
        if open_ones and self._loop_exited and revoking_consumer.get() is not self:
            return self._unfinished(open_ones, "before its loop exited")
        return None

    async def close(self, timeout: float = 30.0) -> None:
        """Commit the acked messages and leave the group. Unacked messages are redelivered.

        This waits for the acks of the last read, unless the reading task is the caller or has
        ended. A static member (see the instance option) keeps its partitions until its session
        times out.

        It also waits for the running handlers, and cancels them at the timeout. If a handler calls
        this, it only begins the close.
        """
        if not self._reader or self._reader is asyncio.current_task() or timeout == 0:
            self._abandon()
        else:
            self._reader.add_done_callback(lambda _: self._abandon())
        await self._close(timeout)

    def _begin_closing(self, timeout: float) -> asyncio.Task[None]:
        if self._ending is None:
            self._stop_reading()
            self._closed_with = self._partitions.copy()
            self._ending = spawn(self._end(monotonic() + timeout))
            if self._handler_loop:
                self._handler_loop.watch(self._ending)
        return self._ending

    async def _close(self, timeout: float) -> None:
        ending = self._begin_closing(timeout)
        if isinstance(caller := current_call.get(), Call) and caller in self._calls.values():
            if timeout > 0:
                return
            caller.task = None  # it has to finish closing the client
        if timeout <= 0:
            self._stop_waiting_for_calls()
        await asyncio.shield(ending)

    async def _close_without_blocking_reader(self, timeout: float) -> None:
        """Begin the close and commit the acks, for a caller that has interrupted the reader.

        The rest of the close is awaited only if it can't depend on the reader. A callback or a
        running rebalance could, for example through a lock or an open transaction.
        """
        deadline, ending = monotonic() + timeout, self._begin_closing(timeout)
        self._apply_acks()
        if not (self._in_use() or self._on_revoked or self._moving.locked()):
            await asyncio.shield(ending)
        elif self._group_commits:
            await self._commit_or_warn(self._uncommitted(), time_to_close(deadline))
            await self._asked.until(lambda: not self._committing_revoked)

    def _stop_waiting_for_calls(self) -> None:
        running = [c.partition for c in (*self._calls.values(), *self._sending) if not c.canceled]
        for p in running:
            self._warn_abandoned(p)
        self._cancel_calls(running)

    def _abandon(self) -> None:
        self._abandoned, self._at_hand = self._at_hand or self._abandoned, None
        self._asked.notify()

    async def _end(self, deadline: float) -> None:
        def finished() -> bool:
            self._watch_acks()
            return not self._in_use()

        await within(deadline - monotonic(), self._asked.until(finished))
        self._stop_waiting_for_calls()
        if self._at_hand and self._last_read_is_open():
            self._warn_abandoned(self._at_hand)
        self._abandon()
        if self._committer:
            self._committer.cancel()

        async def give_up_all() -> None:
            async with self._moving:
                if self._starts:
                    await asyncio.wait(self._starts, timeout=time_to_close(deadline) * 0.3)
                await self._give_up(list(self._partitions.values()), time_to_close(deadline) * 0.9)

        await within(time_to_close(deadline), give_up_all())
        await self._member.close(deadline)
        unstored = any(p.committed < 0 <= p.start for p in self._closed_with.values())
        if self._stores_start and unstored:
            log.warning(
                "the group's start could not be stored, so its next consumer starts at the latest "
                "message and skips those that arrive until then (group %r)",
                self._group,
            )
        self._cluster.users.discard(self)
