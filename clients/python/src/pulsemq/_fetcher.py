"""Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pulsemq import _batch
from pulsemq._backoff import Backoff, retry
from pulsemq._cluster import TOPIC_GONE, Cluster, Place
from pulsemq._connection import Connection
from pulsemq._delivering import Delivering
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq._protocol.shared import Failure
from pulsemq._read_buffer import ReadBuffer
from pulsemq._tasks import Signal, spawn
from pulsemq._wire import Data, Malformed
from pulsemq.errors import Code, Error, PartitionError, Refused
from pulsemq.options import Mode, Reset, Start, require_one_of, require_start
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq._transaction_offsets import StagedOffset

# Long polls are used only with brokers that allow few subscriptions.
_FETCH_WAIT_MS = 500
_FETCH_WAIT_SHARED_MS = 25  # where partitions wait for their turn

_REFETCHES_MAX = 3

# A smaller chunk counts as this many bytes, because its Python objects need about that much.
_CHUNK_BYTES_MIN = 1024


@dataclass(slots=True, eq=False)
class Acks:
    """The state of the transactions that ack a partition's records in a consumer group."""

    began: int = -1  # where the member started reading, or sought to
    acked: int = -1  # the offset that the last committed transaction stored
    open: StagedOffset | None = None  # of the open transaction
    rewind: bool = False  # a transaction did not commit, so the next poll moves back
    failed: int = -1  # its last record, which must be acked before any later one
    unknown: int | None = None  # its offset, if it may have committed

    @property
    def blocked(self) -> bool:
        """Whether committing the processed offset could skip a transaction's record."""
        return self.rewind or self.open is not None


@dataclass(slots=True, eq=False)
class Partition:
    """Each offset comes with the leader epoch of the record before it; -1 is unknown."""

    place: Place
    owner_epoch: int = -1  # the right of a group's member to commit
    next: int = -1  # to be asked for
    next_epoch: int = -1
    position: int = -1  # to be returned
    position_epoch: int = -1
    processed: int = -1
    processed_epoch: int = -1
    committed: int = -1
    located: bool = False  # its start is known, and in a group it is taken over
    from_earliest: bool = False  # it wants the earliest record, and has read none yet
    paused: bool = False
    held: bool = False  # by the group, which is about to read it or to give it up
    refetches: int = 0
    backoff: Backoff = field(default_factory=Backoff)
    task: asyncio.Task[None] | None = None
    subscription: Delivering | None = None
    chunks: deque[Chunk] = field(default_factory=deque)  # its part of Fetcher.ready
    buffered: int = 0  # the size of those chunks
    drained: Signal = field(default_factory=Signal)  # one of them has been finished
    acks: Acks = field(default_factory=Acks)

    def resume_offset(self) -> int:
        """Return where reading continues after a transaction aborts."""
        return max(self.acks.began, self.acks.acked, min(self.committed, self.processed))

    def move(self, offset: int, epoch: int = -1) -> None:
        self.next = self.position = self.processed = offset
        self.next_epoch = self.position_epoch = self.processed_epoch = epoch
        self.from_earliest = False


@dataclass(slots=True, eq=False)
class Chunk:
    """Batches on their way to the application, or something to be told."""

    partition: Partition
    batches: deque[_batch.Batch]
    size: int = 0  # bytes, as counted against the buffer
    release: Callable[[], None] | None = None  # returns its credit in push mode
    error: PartitionError | None = None
    records: list[Record] = field(default_factory=list)  # of the open batch, the next one last
    epoch: int = -1  # of the open batch


class Fetcher:
    """Fills ready, with a task for each partition."""

    def __init__(
        self,
        cluster: Cluster,
        locate: Callable[[Partition], Awaitable[None]],
        *,
        start: Start = "earliest",
        reset: Reset = "stop",
        mode: Mode = "pull",
        skip_damaged: bool = False,
        fetch_bytes: int = 1 << 20,
        buffer_bytes: int = 32 << 20,
    ) -> None:
        require_start(start)
        require_one_of("reset", reset, "stop", "earliest", "latest")
        require_one_of("mode", mode, "pull", "push")
        if not 0 < fetch_bytes <= buffer_bytes:
            raise ValueError("fetch_bytes must be positive and no larger than buffer_bytes")
        self._cluster, self._locate, self.start_at = cluster, locate, start
        self._reset, self.mode, self._skip_damaged = reset, mode, skip_damaged
        self._fetch_bytes, self.buffer_bytes = fetch_bytes, buffer_bytes
        self._buffer = ReadBuffer(fetch_bytes, buffer_bytes)
        self._subscriptions: dict[int, Delivering] = {}  # by node
        self.ready: OrderedDict[Chunk, None] = OrderedDict()  # a queue with fast removal
        self.arrived = Signal()

    def start(self, p: Partition) -> None:
        """Read on from its position."""
        if not (p.task or p.paused or p.held):
            p.next, p.next_epoch, p.refetches = p.position, p.position_epoch, 0
            p.task = spawn(self._read(p))

    def stop(self, p: Partition) -> None:
        """Read a partition no more, and return nothing more that was read."""
        if p.task:
            p.task.cancel()
        p.task = None
        self._drop(p)

    def _drop(self, p: Partition) -> None:
        if p.subscription:
            p.subscription.remove(p)
        while p.chunks:
            self.finish(p)

    def finish(self, p: Partition) -> None:
        """Discard a partition's oldest chunk."""
        chunk = p.chunks.popleft()
        del self.ready[chunk]
        chunk.records.clear()
        chunk.batches.clear()
        p.buffered -= chunk.size
        self._buffer.remove(chunk.size)
        if chunk.release:
            chunk.release()
        p.drained.notify()

    def close(self) -> None:
        while self._subscriptions:
            self._subscriptions.popitem()[1].close()

    async def _read(self, p: Partition) -> None:
        while True:
            try:
                if not p.located:
                    await self._locate(p)
                await (self._pull(p) if self.mode == "pull" else self._push(p))
            except (Error, Malformed) as e:
                if not await self._recover(p, e):
                    self._tell(p, e, stopped=True)
                    return
                self._cluster.warn_of_retry(p.place, e)
                await p.backoff.wait(e)

    async def _pull(self, p: Partition) -> None:
        """Fetch once. If that reaches the end of the partition, wait in a subscription."""
        # One response may arrive while the application reads another.
        await p.drained.until(lambda: p.buffered < 2 * self._fetch_bytes)
        async with self._cluster.leader("consume", p.place) as live:
            if not await self._fetch(p, live):
                return
            try:
                await self._subscription(live).follow(p)
            except Refused as e:
                if e.code != Code.TOO_MANY_SUBSCRIPTIONS:
                    raise
                await p.backoff.wait(e)
        # Until then, the partition's next push would be dropped too.
        await p.drained.until(lambda: p.buffered < self._fetch_bytes)

    async def _fetch(self, p: Partition, live: Connection) -> bool:
        """Send one FETCH, and return whether the partition should now subscribe."""
        long_poll = "many-subscriptions" not in live.hello.features
        await self._buffer.begin_fetch(long_poll)
        try:
            wait = 0
            if long_poll:
                spare = self._buffer.can_fetch(long_poll)
                wait = _FETCH_WAIT_MS if spare else _FETCH_WAIT_SHARED_MS
            _, topic_id, number = p.place
            request = FetchRequest(
                topic_id, number, -1, p.next, p.next_epoch, 1, wait, self._fetch_bytes, 0
            )
            response = await live.ask(request, FetchResponse, wait / 1000)
            chunk = self.accept(p, response.batches)
        finally:
            self._buffer.end_fetch()
        if long_poll:
            p.backoff.reset()
            return False
        return not chunk or p.next >= response.high_watermark

    async def _push(self, p: Partition) -> None:
        # A new connection brings new credit, which must not come on top of what waits here.
        await p.drained.until(lambda: not p.chunks)
        async with self._cluster.leader("consume", p.place) as live:
            await self._subscription(live).follow(p)

    def _subscription(self, live: Connection) -> Delivering:
        found = self._subscriptions.get(live.hello.node_id)
        if not found or found.closed:
            found = self._subscriptions[live.hello.node_id] = Delivering(self._cluster, self, live)
        return found

    def can_accept(self, p: Partition, size: int) -> bool:
        """Return whether there is room for a push. In push mode, the credit ensures that."""
        if self.mode == "push":
            return True
        return p.buffered < self._fetch_bytes and self._buffer.can_accept(size)

    def accept(self, p: Partition, data: Data) -> Chunk | None:
        """Buffer the new batches of a response or push, if it has any."""
        batches = deque([batch for batch in _batch.split(data) if batch.next > p.next])
        if not batches:
            return None
        p.backoff.reset()
        p.next, p.next_epoch = batches[-1].next, batches[-1].epoch
        p.refetches, p.from_earliest = 0, False
        return self._enqueue(Chunk(p, batches, max(len(data), _CHUNK_BYTES_MIN)))

    def _enqueue(self, chunk: Chunk) -> Chunk:
        self.ready[chunk] = None
        chunk.partition.chunks.append(chunk)
        chunk.partition.buffered += chunk.size
        self._buffer.add(chunk.size)
        self.arrived.notify()
        return chunk

    async def _recover(self, p: Partition, e: Error | Malformed) -> bool:
        """Say whether to go on."""
        if not isinstance(e, Error):
            p.refetches += 1
            return p.refetches <= _REFETCHES_MAX
        if e.code in TOPIC_GONE:
            try:
                return p.place in (await retry(lambda: self._cluster.topic(p.place.topic))).places
            except Error:
                return False
        details = e.details if isinstance(e, Refused) else Failure(0, "")
        if details.offsets and p.from_earliest:
            p.next = details.offsets.earliest
            p.position = p.processed = p.next
        elif details.offsets and self._reset != "stop":
            p.next, p.next_epoch = getattr(details.offsets, self._reset), -1
            self._tell(p, e, stopped=False)
        elif details.truncation:
            self._drop(p)
            p.next, p.next_epoch = min(p.position, details.truncation.end_offset), -1
            if p.next < p.position:
                self._tell(p, e, stopped=False)
        elif details.damage and self._skip_damaged and details.damage.next_offset > p.next:
            p.next, p.next_epoch = details.damage.next_offset, -1
            self._tell(p, e, stopped=False)
        else:
            return e.retriable
        return True

    def _tell(self, p: Partition, cause: Exception, stopped: bool) -> None:
        error = PartitionError(p.place.topic, p.place.number, p.next, stopped, cause)
        self._enqueue(Chunk(p, deque(), error=error))
