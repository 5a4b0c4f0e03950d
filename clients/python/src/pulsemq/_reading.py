"""Handing records to the application: what a consumer and the member of a group have in common."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from time import monotonic
from typing import Any

from pulsemq._arguments import to_int
from pulsemq._cluster import Cluster
from pulsemq._fetcher import Fetcher
from pulsemq._open_offsets import END
from pulsemq._partition import Acks, Partition
from pulsemq._poll_limit import PollLimit
from pulsemq._tasks import Closing, Signal, log, within
from pulsemq._unfinished_backoff import UnfinishedBackoff
from pulsemq._wire import Malformed
from pulsemq.errors import Error, PartitionError
from pulsemq.interceptor import notify_received
from pulsemq.options import ConsumerOptions, Start, require_positive
from pulsemq.record import Record

# A loop that always finds a record lets the event loop run after so many seconds: for heartbeats.
_TURN_MAX = 0.002

_POLL_MAX = 8192  # records, unless the application gives a limit


class Reading(Closing):
    """Reads partitions that a subclass chooses, in begin and later."""

    __slots__ = ("_at_hand", "_interceptors", "_turn_ends")  # a loop uses these for each message

    def __init__(self, cluster: Cluster, group: str | None, options: ConsumerOptions) -> None:
        cluster.check()
        self._cluster, self._group = cluster, group
        self._interceptors = cluster.settings.interceptors
        self._fetcher = Fetcher(cluster, self._locate, **options)
        self._prefetched = self._fetcher.prefetched
        self._fetcher.end_consumer = self._fetcher.on_crash = self._fail
        self._partitions: dict[tuple[str, int], Partition] = {}
        self._errors: deque[Exception] = deque()  # to be raised once each
        self._failure: Exception | None = None  # to be raised from now on
        self._at_hand: Partition | None = None  # of what was returned last, until more is asked for
        self._touched: set[Partition] = set()  # only these can have an offset to commit
        self._reader: asyncio.Task[Any] | None = None  # who asks
        self._asked = Signal()
        self._turn_ends = 0.0
        self._poll_limit = PollLimit()  # only a group has timeouts
        self._backoff = UnfinishedBackoff()  # and only a group raises Unfinished
        self._begun = self._closed = False
        self._rewinding = False  # a transaction did not commit
        cluster.users.add(self)

    async def begin(self) -> None:
        """Begin to read; the first record that is asked for does so, too."""
        raise NotImplementedError

    def _start_of(self, p: Partition) -> Start:
        return self._fetcher.start_at

    async def _locate(self, p: Partition) -> None:
        if p.position < 0:
            start = self._start_of(p)
            p.move(await self._cluster.offset(p.place, start))
            p.from_earliest = start == "earliest"
        p.located = True
        self._touched.add(p)

    def __aiter__(self) -> AsyncIterator[Record]:
        return self

    async def __anext__(self) -> Record:
        """Wait for the next record. Cancelling that loses none.

        It raises a PartitionError when something is to be told about a partition; the loop may
        begin anew after it. It ends when the consumer is closed.
        """
        p = self._at_hand
        ready = p and p.records and not p.paused and monotonic() < self._turn_ends
        if not (p := p if ready else await self._next()):
            raise StopAsyncIteration
        record = p.records.pop()
        p.position, p.position_epoch = record.offset + 1, p.records_epoch
        if self._interceptors:
            notify_received(self._interceptors, record, self._group)
        return record

    async def poll(self, most: int | None = None) -> list[Record]:
        """Wait for a record, and return up to most buffered records of one partition.

        Partitions take turns of about fetch_bytes. The list is empty if the consumer is closed.
        This raises the same errors as a loop over the consumer. A poll may stop at 500 records if
        larger ones would not be faster, or could outlast a group's poll_interval.

        Without most, a poll returns up to 8192 records. A group's polls then start with 100, and
        grow to 10 seconds of work, or half of rebalance_timeout if that is less.
        """
        return await self._poll(most, yielding=True)

    async def _poll(self, most: int | None, *, yielding: bool, loop: bool = False) -> list[Record]:
        if most is not None:
            most = to_int("most", most, "the maximum number of messages, not a timeout")
            require_positive(most=most)
        self._poll_limit.polling(monotonic())
        p = await self._next(yielding)
        if p is None:
            return []
        records = self._returning(p, most, loop=loop)
        self._poll_limit.returned(len(records), monotonic())
        for record in records if self._interceptors else ():
            notify_received(self._interceptors, record, self._group)
        return records

    def _returning(self, p: Partition, most: int | None, *, loop: bool) -> list[Record]:
        """Take the records of a poll, or of a blocking loop's iteration."""
        return self._collect(p, most)

    def _collect(self, p: Partition, limit: int | None) -> list[Record]:
        """Take a partition's records until its turn ends, or up to its next error."""
        records: list[Record] = []
        most = min(limit or _POLL_MAX, self._poll_limit.most(explicit=limit is not None))
        prefetched, enough = self._prefetched, min(most, self._poll_limit.enough)
        buffered_min = max(p.buffered - self._fetcher.fetch_bytes, 0)
        while True:
            room = most - len(records)
            if len(p.records) <= room:  # saves a copy
                taken, p.records = p.records, []
                taken.reverse()
            else:
                taken = p.records[: -room - 1 : -1]
                del p.records[-room:]
            if records:
                records += taken
            else:
                records = taken
            p.position, p.position_epoch = records[-1].offset + 1, p.records_epoch
            prefetched.advance(p)
            if len(records) >= enough or p.buffered <= buffered_min:
                return records
            if not p.turn_bytes and prefetched.current() is not p:
                return records
            if not self._try_decode(p):
                return records

    def _try_decode(self, p: Partition) -> bool:
        try:
            return self._prefetched.decode(p)
        except Malformed, ImportError:  # the next read reports it
            return False

    def _can_continue(self, p: Partition) -> bool:
        """Return whether a read would return this partition at once, and decode its records if so.

        This is much cheaper than a read. The caller must check that the turn has not ended.
        """
        if self._closed or self._errors or self._rewinding or self._failure is not None:
            return False
        if self._session_expired() or self._prefetched.current() is not p:
            return False
        return len(p.records) > 0 or self._try_decode(p)

    def _session_expired(self) -> bool:
        """Return whether other consumers may own the partitions by now."""
        return False

    async def _next(self, yielding: bool = True) -> Partition | None:
        """Wait for the partition of the next read."""
        self._at_hand, self._reader = None, asyncio.current_task()
        self._asked.notify()
        if p := await self._wait_for_records(yielding):
            self._at_hand = p
        return p

    async def _wait_for_records(self, yielding: bool) -> Partition | None:
        """Wait for a partition with decoded records. Return None if the consumer is closed.

        Without yielding, records that have arrived are returned before any timeout can fire.
        """
        try:
            if yielding and monotonic() >= self._turn_ends:
                await asyncio.sleep(0)
            if not self._begun and not self._closed:
                await self.begin()
            while not self._closed:
                self._cluster.check()
                if self._errors:
                    raise self._errors.popleft()
                if self._failure is not None:
                    raise self._failure
                if self._rewinding:
                    self._rewind()
                if self._session_expired():
                    await self._fetcher.arrived.wait()
                elif self._backoff.failing and (seconds := self._backoff.remaining()):
                    await within(seconds, self._fetcher.arrived.wait())
                elif not (p := self._prefetched.current()):
                    self._fetcher.make_room()
                    await self._fetcher.arrived.wait()
                elif error := p.chunks[0].error:
                    self._prefetched.finish(p)
                    self._errors.append(error)
                    if not error.stopped:
                        await self._continue_at(p, error.offset)
                elif self._decode(p):
                    return p
            return None
        finally:
            if monotonic() >= self._turn_ends:
                self._turn_ends = monotonic() + _TURN_MAX

    def _rewind_soon(self) -> None:
        self._rewinding, self._turn_ends = True, 0.0  # which makes __anext__ call _next
        self._fetcher.arrived.notify()

    def _rewind(self) -> None:
        """Move back the partitions whose transactions did not commit."""
        self._rewinding = False
        for p in self._partitions.values():
            if not p.acks.rewind or p.acks.open or p.place in self._prefetched.busy:
                continue
            if p.acks.unknown is None:
                p.acks.rewind = False
                self._restart(p, p.resume_offset())
            elif p.located:  # _locate asks the broker for the outcome
                p.located = False
                self._restart(p, p.processed)

    def _restart(self, p: Partition, offset: int, epoch: int = -1) -> None:
        self._fetcher.stop(p)
        p.move(offset, epoch)
        self._touched.add(p)
        self._fetcher.start(p)

    def _decode(self, p: Partition) -> bool:
        self._touched.add(p)
        try:
            return self._prefetched.decode(p)
        except (Malformed, ImportError) as e:
            self._fetcher.stop(p)
            topic, _, number = p.place
            log.warning("%s; stopped reading topic %r partition %d", e, topic, number)
            raise PartitionError(topic, number, p.position, True, e) from e

    async def _continue_at(self, p: Partition, offset: int) -> None:
        """Move past a gap or back to a truncation, just before the application learns of it."""
        p.position, p.position_epoch, p.gap = offset, -1, range(0)
        if p.open.first(offset):
            p.truncated_end = max(p.truncated_end, p.open.runs[-1].next)
        if p.collected.first(offset):
            p.truncated_end = max(p.truncated_end, p.collected.runs[-1].next)
        p.open.close(offset, END)
        p.collected.close(offset, END)
        p.committed = min(p.committed, offset)
        p.acks.began = min(p.acks.began, offset)
        p.acks.acked = min(p.acks.acked, offset)
        self._touched.add(p)

    def _fail(self, failure: Exception | None) -> None:
        self._failure = failure
        self._fetcher.arrived.notify()

    def _raise_later(self, error: Exception) -> None:
        self._errors.append(error)
        self._fetcher.arrived.notify()

    async def _partition(self, topic: str, number: int) -> Partition:
        if not self._begun and not self._closed:
            await self.begin()
        if (topic, number) not in self._partitions:
            raise Error(f"topic {topic!r} partition {number} is not assigned to this consumer")
        return self._partitions[topic, number]

    async def seek(self, topic: str, partition: int, offset: int) -> None:
        """Go on at another offset, also after the partition has stopped.

        Nothing that was read from the old place is returned after it. What a group has committed
        does not go back. A group no longer waits for the acks of the partition's messages, but it
        still waits for the sends of handler calls that have returned.
        """
        if not 0 <= offset < 1 << 63:
            raise ValueError(f"offset is {offset}; it must be between 0 and 2**63-1")
        p = await self._partition(topic, partition)
        if p.acks.open:
            await p.acks.open.before_seek()
        self._seek(p, offset)

    def _seek(self, p: Partition, offset: int) -> None:
        self._fetcher.stop(p)
        if self._group is None and (known := self._cluster.topics.get(p.place.topic)):
            p.place = p.place._replace(topic_id=known.id)  # it may have stopped at a namesake
        p.move(offset)
        self._touched.add(p)
        p.acks, p.start = Acks(began=offset), min(p.start, offset)
        self._fetcher.start(p)

    async def pause(self, topic: str, partition: int) -> None:
        """Return no records of a partition until resume.

        Its prefetched records are kept, unless other partitions need the space.
        """
        self._fetcher.pause(await self._partition(topic, partition))

    async def resume(self, topic: str, partition: int) -> None:
        """Continue where the partition was paused."""
        self._fetcher.resume(await self._partition(topic, partition))

    def positions(self) -> dict[tuple[str, int], int]:
        """Give the offset of the next record of each partition, by topic and number."""
        return {key: p.position for key, p in self._partitions.items()}

    def _hold(self, partitions: list[Partition]) -> None:
        for p in partitions:
            p.held = True
            self._fetcher.stop(p)

    def _stop_reading(self) -> None:
        self._closed = True
        self._hold(list(self._partitions.values()))
        self._fetcher.close()
        self._fetcher.arrived.notify()
