"""A group's open messages: "When a record is finished" in docs/protocol/behaviour.md."""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from time import monotonic
from typing import Any

from pulsemq._cluster import Cluster
from pulsemq._open_offsets import END, Run
from pulsemq._partition import Partition, key_of
from pulsemq._reading import Reading
from pulsemq.errors import Unfinished
from pulsemq.interceptor import notify_received
from pulsemq.options import ConsumerOptions
from pulsemq.record import Record

_ADD_ACK = "Add consumer.ack(record) after you process or skip it, or use consumer.handle()"
_USE_MANUAL_MODE = ". To ack later, as with threads, pass commit_interval=None"


class Acking(Reading):
    """Keeps each message open from its read until its ack.

    Only the event loop changes the open messages. Other threads append their acks to a queue, which
    is emptied by every read and commit, so an ack needs no lock and no thread switch.
    """

    # A loop uses these for each message. Slots are faster than a dictionary of this size.
    __slots__ = ("_acked", "_acks", "_looped", "_run", "_wake")

    def __init__(self, cluster: Cluster, group: str, options: ConsumerOptions) -> None:
        super().__init__(cluster, group, options)
        self._manual = False  # whether many reads may be open
        self._poll_interval = self._overdue_at = 0.0  # no message is overdue before _overdue_at
        self._acks: deque[Record | list[Record]] = deque()
        self._wake: Callable[[], object] | None = None  # the next ack calls it
        self._has_acked = False
        self._closed_with: dict[tuple[str, int], Partition] = {}  # owned when close was called
        # The last read has the open messages of _at_hand from this offset on.
        self._last_base = 0
        self._polled: list[Record] | None = None  # its messages, if it was a poll
        # If it was a loop's, its message and that message's run, which the next one can reuse.
        self._looped: Record | None = None
        self._acked: Record | None = None  # its ack skips the queue, which is slower
        self._run = Run(0, 0, -1, 0)
        self._loops = 0  # how many have started
        self._loop_exited = False  # since the last read

    def ack(self, records: Record | Iterable[Record]) -> None:
        """Mark a message, or each message of a list, as processed.

        This doesn't wait, and any thread may call it. The group commits each partition up to its
        first unacked message. An ack does nothing if the message was already acked, or if its
        partition has since been revoked or rewound.
        """
        if records is self._looped and records is not None:
            self._acked = records
            return
        if type(records) is Record:
            self._acks.append(records)
        else:
            self._acks.append(self._listed(records))
        if wake := self._wake:
            self._wake = None
            with contextlib.suppress(RuntimeError):  # the event loop has ended
                wake()

    def _listed(self, records: Any) -> list[Record]:
        listed = list(records) if isinstance(records, Iterable) else [records]
        if listed != self._polled and not all(isinstance(r, Record) for r in listed):
            raise TypeError("ack takes a record that the consumer returned, or a list of them")
        return listed

    def _begin_acking(self) -> None:
        self._has_acked = True

    def _apply_acks(self) -> None:
        if not (queued := self._acks) and self._acked is None:
            return
        self._begin_acking()
        self._looped = None
        if acked := self._acked:
            self._acked = None
            self._close_messages(acked, acked)
        acks = [queued.popleft() for _ in range(len(queued))]
        for ack in [self._polled] if self._polled and acks == self._polled else acks:
            if not isinstance(ack, list):
                self._close_messages(ack, ack)
            elif ack and ack == self._polled:
                self._close_messages(ack[0], ack[-1])
            else:
                for record in ack:
                    self._close_messages(record, record)

    def _close_messages(self, first: Record, last: Record) -> None:
        key = first.topic, first.partition
        if p := self._partitions.get(key) or self._closed_with.get(key):
            if p.replacements and (expected := p.replacements.get(first.offset)) is not None:
                if expected != hash(first):
                    return  # the ack is for a message that a truncation has removed
                del p.replacements[first.offset]
            if self._backoff.failing and (first.offset in p.open or last.offset in p.open):
                self._backoff.reset()
            p.open.close(first.offset, last.offset + 1)
            if p.collected.runs:
                p.collected.close(first.offset, last.offset + 1)

    def _watch_acks(self) -> None:
        """Apply the acks so far, and make the next one notify _asked."""
        self._wake = partial(asyncio.get_running_loop().call_soon_threadsafe, self._asked.notify)
        self._looped = None
        self._apply_acks()

    def _last_read_is_open(self) -> bool:
        return bool(self._at_hand and self._at_hand.open.first(self._last_base))

    async def __anext__(self) -> Record:
        """Wait for the next message. Raises Unfinished if the previous one was not acked."""
        p = self._at_hand
        if not (
            self._acked is self._looped is not None
            and p is not None
            and not p.paused
            and monotonic() < self._turn_ends
            and (p.records or self._run_continues(p))
        ):
            return await self._read_one()
        self._acked = None
        self._looped = record = p.records.pop()
        run = self._run
        run.base = offset = record.offset
        p.position = run.next = offset + 1
        if self._interceptors:
            notify_received(self._interceptors, record, self._group)
        return record

    def _run_continues(self, p: Partition) -> bool:
        """Decode the next batch, and return whether its messages can reuse the loop's run."""
        runs, epoch = p.open.runs, p.records_epoch
        if not runs or runs[-1] is not self._run:  # a seek or a rewind has closed it
            return False
        return self._can_continue(p) and p.records_epoch == epoch

    async def _read_one(self) -> Record:
        if not (p := await self._next()):
            raise StopAsyncIteration
        record, epoch = p.records.pop(), p.position_epoch
        p.position, p.position_epoch = record.offset + 1, p.records_epoch
        self._opened(p, [record], epoch)
        self._run, self._polled, self._last_base = p.open.runs[-1], None, record.offset
        reusable = self._has_acked and self._run.base == record.offset >= p.truncated_end
        self._looped = record if reusable and not self._backoff.failing else None
        if self._interceptors:
            notify_received(self._interceptors, record, self._group)
        return record

    def _opened(self, p: Partition, records: list[Record], epoch_before: int) -> None:
        if self._acks or self._acked:  # they are for an earlier delivery
            self._apply_acks()
        if records[0].offset < p.truncated_end:
            p.replacements |= {r.offset: hash(r) for r in records if r.offset < p.truncated_end}
        # Reads in the same turn have the same time, so that their runs can be merged.
        epoch = epoch_before if epoch_before == p.position_epoch else -1
        p.open.add(records, epoch, self._turn_ends)

    def _returning(self, p: Partition, most: int | None, *, loop: bool) -> list[Record]:
        epoch = p.position_epoch
        records = self._collect(p, most)
        self._opened(p, records, epoch)
        self._last_base, self._looped = records[0].offset, None
        self._polled = None if loop else records.copy()
        return records

    async def _next(self, yielding: bool = True) -> Partition | None:
        self._apply_acks()
        if self._loop_exited:
            self._give_back_loop_message()
        p, self._at_hand, self._polled, self._looped = self._at_hand, None, None, None
        self._loop_exited = False
        if self._manual:
            if error := self._overdue():
                raise error
        elif p and p.open and (open_ones := self._with_open_messages()) and not self._closed:
            raise self._unfinished(open_ones, "before the next read")
        return await super()._next(yielding)

    def _with_open_messages(self) -> list[Partition]:
        """Return the partitions that wait for an ack, and not for a handler or a rewind."""
        partitions = (self._closed_with or self._partitions).values()
        busy = self._prefetched.busy
        return [p for p in partitions if p.open and not (p.acks.rewind or p.place in busy)]

    def _overdue(self) -> Unfinished | None:
        """Give the open messages back if one has been open for the poll interval."""
        if (now := monotonic()) < self._overdue_at or self._closed:
            return None
        self._apply_acks()
        partitions = sorted(self._with_open_messages(), key=lambda p: p.open.runs[0].opened)
        opened = partitions[0].open.runs[0].opened if partitions else now
        self._overdue_at = opened + self._poll_interval
        if now < self._overdue_at:
            return None
        when = f"within poll_interval ({self._poll_interval:g} seconds)"
        return self._unfinished(partitions, when)

    def _unfinished(self, partitions: list[Partition], when: str) -> Unfinished:
        """Give back the open messages of these partitions, and return the first one's error."""
        advice = _ADD_ACK if self._manual else _ADD_ACK + _USE_MANUAL_MODE
        error = Unfinished(*key_of(partitions[0]), partitions[0].processed, when, advice)
        for p in partitions:
            self._give_back(p)
        self._backoff.failed()
        return error

    def _give_back(self, p: Partition, start: int = 0) -> None:
        """Rewind a partition to its first open message at or after start, if there is one."""
        if first := p.open.first(start):
            self._fetcher.stop(p)
            p.open.close(first[0], END)
            (p.position, p.position_epoch), p.gap = first, range(0)
            self._fetcher.start(p)
            self._asked.notify()

    def _give_back_loop_message(self) -> None:
        """Redeliver the message of a loop that has exited early."""
        self._apply_acks()
        if self._at_hand and self._polled is None:
            self._give_back(self._at_hand, self._last_base)

    def _start_loop(self) -> None:
        self._give_back_loop_message()
        self._loops += 1

    def _exit_loop(self, number: int) -> None:
        """Note that a loop has exited. A finalizer calls this, on any thread."""
        if number == self._loops and self._polled is None:
            self._loop_exited, self._looped = True, None

    def _rewind(self) -> None:
        self._apply_acks()
        super()._rewind()
