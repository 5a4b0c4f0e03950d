"""Calling a group's handler: "Group handlers" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic
from typing import TYPE_CHECKING, Any

from pulsemq._cluster import TOPIC_GONE
from pulsemq._handler_call import HandlerCall, SendingCalls, current_call
from pulsemq._partition import Partition
from pulsemq._tasks import Signal, log, spawn
from pulsemq.errors import Error, PartitionError
from pulsemq.interceptor import notify_received
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq.group import GroupConsumer

# No call starts while this many are waiting for their sends.
_SENDING_MAX = 10_000


@dataclass(eq=False)
class Call(HandlerCall):
    """A call of a group's handler. Its messages stay open until it has succeeded."""

    partition: Partition
    offsets: range
    moves: int  # of the partition, which tells whether a seek has happened since
    began: float
    task: asyncio.Task[Any] | None  # None if the call can't be interrupted
    collects: bool  # in manual mode, its unacked messages wait for the application's next commit
    canceled: bool = False  # its result no longer counts
    warned: bool = False  # that it is its partition's second hung call

    def cancel(self) -> None:
        if self.task and not self.canceled:
            self.task.cancel()
        self.canceled = True


class HandlerLoop:
    """Runs one task for each unit of concurrency. A task reads, calls the handler, and repeats."""

    def __init__(
        self,
        consumer: GroupConsumer,
        handler: Callable[[list[Record]], object],
        batch_size: int | None,
        *,
        interruptible: bool,
    ) -> None:
        self._consumer, self._handler, self._batch_size = consumer, handler, batch_size
        self._interruptible = interruptible
        self._tasks: list[asyncio.Task[None]] = []
        self._reading: set[asyncio.Task[Any] | None] = set()
        self.stopping = False
        self._failure: BaseException | None = None
        self._changed = Signal()  # a task or the consumer's close has ended
        self._sends = SendingCalls(self._sends_ended)

    async def run(self, concurrency: int) -> None:
        self._tasks = [spawn(self._work()) for _ in range(concurrency)]
        for task in self._tasks:
            self.watch(task)
        if self._consumer._ending:
            self.watch(self._consumer._ending)
        try:
            await self._wait()
        except asyncio.CancelledError:
            self._stop()
            await self._wait()
            if isinstance(self._failure, Exception):
                log.warning("a canceled handler loop has also failed", exc_info=self._failure)
            raise
        finally:
            # A second cancellation leaves calls behind.
            calls = [*self._consumer._calls.values(), *self._consumer._sending]
            self._consumer._cancel_calls([call.partition for call in calls])
        if self._failure:
            raise self._failure

    def watch(self, task: asyncio.Task[None]) -> None:
        """Check whether the loop has ended when a task is done."""
        task.add_done_callback(lambda _: self._changed.notify())

    def _ended(self) -> bool:
        closing = self._consumer._ending
        return closing.done() if closing else all(task.done() for task in self._tasks)

    async def _wait(self) -> None:
        await self._changed.until(self._ended)
        await self._consumer._asked.until(lambda: not self._consumer._sending)
        await self._changed.until(self._ended)  # a close may have begun meanwhile

    def _stop(self, failure: BaseException | None = None) -> None:
        """Start no more calls."""
        self.stopping, self._failure = True, self._failure or failure
        for task in filter(None, self._reading):
            task.cancel()

    async def _work(self) -> None:
        task = asyncio.current_task()
        assert task
        try:
            while not self.stopping and (p := await self._read(task)):
                await self._call(p, task)
                while self._can_continue(p):  # this is much cheaper than a read
                    self._consumer._touched.add(p)
                    await self._call(p, task)
        except Exception as e:
            self._stop(e)

    def _can_continue(self, p: Partition) -> bool:
        """Return whether the next call can start without a read."""
        consumer = self._consumer
        return (
            not self.stopping
            and monotonic() < consumer._turn_ends
            and len(consumer._sending) < _SENDING_MAX
            and consumer._can_continue(p)
        )

    async def _read(self, task: asyncio.Task[Any]) -> Partition | None:
        """Wait for a partition that has records and no call. Return None after a close."""
        consumer = self._consumer
        self._reading.add(task)
        try:
            while len(consumer._sending) >= _SENDING_MAX:
                await consumer._asked.wait()
            while True:
                try:
                    return await consumer._wait_for_records(yielding=True)
                except Error as e:
                    failure = consumer._failure
                    if (failure and e in (failure, failure.__cause__)) or _needs_decision(e):
                        raise
                    if not (isinstance(e, PartitionError) and e.stopped):  # else already logged
                        log.warning("%s; the handler of group %r continues", e, consumer._group)
        finally:
            self._reading.remove(task)

    async def _call(self, p: Partition, task: asyncio.Task[Any]) -> None:
        consumer = self._consumer
        epoch = p.position_epoch
        if self._batch_size == 1:  # this is much cheaper
            records = [record := p.records.pop()]
            p.position, p.position_epoch = record.offset + 1, p.records_epoch
            if not p.records:
                consumer._prefetched.advance(p)
        else:
            records = consumer._collect(p, self._batch_size)
        consumer._opened(p, records, epoch)
        count, succeeded = len(records), False
        offsets = range(records[0].offset, records[-1].offset + 1)
        interruptible = task if self._interruptible else None
        call = Call(p, offsets, p.moves, monotonic(), interruptible, consumer._manual)
        consumer._calls[p.place] = call
        current_call.set(call)
        try:
            for record in records if consumer._interceptors else ():
                notify_received(consumer._interceptors, record, consumer._group)
            result = self._handler(records)
            if result is not None and (remainder := call.start(result, call.task)):
                await remainder
            succeeded = True
        except (Exception, asyncio.CancelledError) as e:
            if not call.canceled:
                self._stop(e)
            elif isinstance(e, Exception):
                log.warning("a canceled call of group %r failed", consumer._group, exc_info=True)
        finally:
            call.end()
            if call.canceled and call.task:
                task.uncancel()
            if consumer._hung and consumer._hung.get(p.place) is call:
                del consumer._hung[p.place]
                self.detach_hung_calls()
            else:
                self._finish(call, succeeded and not call.canceled)
        seconds = monotonic() - call.began
        consumer._prefetched.handled(p, seconds)
        if succeeded and self._batch_size != 1:
            consumer._poll_limit.processed(count, seconds)

    def detach_hung_calls(self) -> None:
        """Free the partitions of canceled calls that have outlasted the poll interval.

        A partition's second such call keeps it, so that one message can't take all slots.
        """
        consumer = self._consumer
        for place, call in list(consumer._calls.items()):
            if not call.canceled or monotonic() - call.began <= consumer._poll_interval:
                continue
            if place not in consumer._hung:
                consumer._hung[place] = call
                self._finish(call, succeeded=False)
            elif not call.warned:
                call.warned = True
                log.warning(
                    "two calls of a partition are hung; "
                    "this consumer won't read it until one returns (%s)",
                    consumer._describe(call.partition),
                )

    def _finish(self, call: Call, succeeded: bool) -> None:
        consumer, p = self._consumer, call.partition
        del consumer._calls[p.place]
        if not succeeded:
            consumer._give_back_call(call)
            if call.sends and not call.canceled:  # handle raises the handler's own error
                call.forget_sends()
        elif call.sends:
            consumer._sending.add(call)
            self._sends.add(call)
        else:
            self._close_messages(call, call.offsets.stop)
        if p.acks.rewind:
            consumer._rewind_soon()
        if consumer._asked.waiting:
            consumer._asked.notify()
        if consumer._fetcher.arrived.waiting:  # an idle task may now read this partition
            consumer._fetcher.arrived.notify()

    def _sends_ended(self, calls: list[Call], failure: Exception | None) -> None:
        consumer, sending = self._consumer, self._consumer._sending
        calls = [call for call in calls if call in sending]  # a handover stops waiting for some
        sending.difference_update(calls)
        if failure is None:
            self._close_calls(calls)
        else:
            for call in calls:
                if not self._failure:
                    failure.add_note(_failed_send_note(consumer._group, call))
                call.forget_sends()
                consumer._give_back_call(call)
                self._stop(failure)
        consumer._asked.notify()

    def _close_calls(self, calls: list[Call]) -> None:
        """Close the messages of successful calls, with one step for consecutive ones."""
        first, end = None, 0
        for call in calls:
            p = call.partition
            if call.moves != p.moves:
                p.earlier_calls.discard(call)
                continue
            if not (
                first
                and call.offsets.start == end
                and p is first.partition
                and call.collects == first.collects
                and not p.acks.rewind
            ):
                if first:
                    self._close_messages(first, end)
                first = call
            end = call.offsets.stop
        if first:
            self._close_messages(first, end)

    def _close_messages(self, call: Call, end: int) -> None:
        """Close the messages from a successful call's first offset up to end."""
        p = call.partition
        if p.moves != call.moves or (p.acks.rewind and p.awaits_retry()):
            return  # there was a seek, or its transaction has aborted
        if call.collects:
            self._consumer._apply_acks()
            p.collected.copy(p.open, call.offsets.start, end)
        p.open.close(call.offsets.start, end)


def _failed_send_note(group: str | None, call: Call) -> str:
    topic, _, number = call.partition.place
    return (
        "a send of the handler failed, so its message will be redelivered "
        f"(group {group!r}, topic {topic!r}, partition {number}, offset {call.offsets.start})"
    )


def _needs_decision(e: Error) -> bool:
    if isinstance(e, PartitionError) and (not e.stopped or e.code in TOPIC_GONE):
        return False
    return not e.temporary
