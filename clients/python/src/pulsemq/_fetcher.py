"""Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
import itertools
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from pulsemq import _batch
from pulsemq._backoff import Backoff, retry
from pulsemq._cluster import TOPIC_GONE, Cluster, Place
from pulsemq._connection import Connection
from pulsemq._protocol.credit import CreditRequest
from pulsemq._protocol.deliver import DeliverPush
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq._protocol.shared import Failure, TopicPartition
from pulsemq._protocol.subscribe import SubscribePartition, SubscribeRequest, SubscribeResponse
from pulsemq._subscription import Subscription
from pulsemq._tasks import Signal, spawn
from pulsemq._wire import Data, Malformed
from pulsemq.errors import Error, PartitionError, Refused
from pulsemq.options import Mode, Reset, Start, require_one_of, require_start
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq._transaction_offsets import StagedOffset

_FETCHES_MAX = 64
_FETCH_WAIT_MS = 500
_FETCH_WAIT_SHARED_MS = 25  # where partitions wait for their turn
_REFETCHES_MAX = 3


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
    subscription: _Delivering | None = None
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
    release: Callable[[], None] = lambda: None  # gives its room back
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
        self._reset, self._mode, self._skip_damaged = reset, mode, skip_damaged
        self._fetch_bytes, self.buffer_bytes = fetch_bytes, buffer_bytes
        # Answers that may be asked for or wait here.
        self._room = asyncio.Semaphore(min(buffer_bytes // fetch_bytes, _FETCHES_MAX))
        self._subscriptions: dict[int, _Delivering] = {}  # by node
        self.ready: deque[Chunk] = deque()
        self.arrived, self._taken = Signal(), Signal()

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
        for chunk in [chunk for chunk in self.ready if chunk.partition is p]:
            self.finish(chunk)

    def finish(self, chunk: Chunk) -> None:
        self.ready.remove(chunk)
        chunk.release()
        self._taken.notify()

    def close(self) -> None:
        while self._subscriptions:
            self._subscriptions.popitem()[1].close()

    async def _read(self, p: Partition) -> None:
        while True:
            try:
                if not p.located:
                    await self._locate(p)
                await (self._fetch(p) if self._mode == "pull" else self._subscribe(p))
            except (Error, Malformed) as e:
                if p.subscription:
                    p.subscription.remove(p)
                if not await self._recover(p, e):
                    self._tell(p, e, stopped=True)
                    return
                self._cluster.warn_of_retry(p.place, e)
                await p.backoff.wait(e)

    async def _fetch(self, p: Partition) -> None:
        async with self._cluster.leader("consume", p.place) as live:
            await self._room.acquire()
            try:
                wait = _FETCH_WAIT_SHARED_MS if self._room.locked() else _FETCH_WAIT_MS
                _, topic_id, number = p.place
                request = FetchRequest(
                    topic_id, number, -1, p.next, p.next_epoch, 1, wait, self._fetch_bytes, 0
                )
                answer = await live.ask(request, FetchResponse, wait / 1000)
            except BaseException:
                self._room.release()
                raise
        self.accept(p, answer.batches, self._room.release)

    async def _subscribe(self, p: Partition) -> None:
        # A new connection brings new credit, which must not come on top of what waits here.
        await self._taken.until(lambda: all(chunk.partition is not p for chunk in self.ready))
        async with self._cluster.leader("consume", p.place) as live:
            found = self._subscriptions.get(live.hello.node_id)
            if not found or found.broken:
                found = self._subscriptions[live.hello.node_id] = _Delivering(self, live)
            await found.follow(p)

    def accept(self, p: Partition, data: Data, release: Callable[[], None]) -> None:
        batches: deque[_batch.Batch] = deque()
        try:
            batches = deque(batch for batch in _batch.split(data) if batch.next > p.next)
        finally:
            if not batches:
                release()
        p.backoff.reset()
        if batches:
            p.next, p.next_epoch = batches[-1].next, batches[-1].epoch
            p.refetches, p.from_earliest = 0, False
            self.ready.append(Chunk(p, batches, release))
            self.arrived.notify()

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
        self.ready.append(Chunk(p, deque(), error=error))
        self.arrived.notify()


class _Delivering(Subscription[Partition]):
    """Has the consumer's buffer as its credit. Cookies tell pushes from those before a seek."""

    def __init__(self, fetcher: Fetcher, live: Connection) -> None:
        opening = SubscribeRequest(0, [], [], fetcher.buffer_bytes, False)
        super().__init__(live, opening, SubscribeResponse)
        self._fetcher, self._cookies = fetcher, itertools.count()
        self._partitions: dict[tuple[bytes, int], tuple[int, Partition]] = {}

    async def follow(self, p: Partition) -> None:
        cookie, key = next(self._cookies) % 2**32, p.place[1:]
        self._partitions[key], p.subscription = (cookie, p), self
        added = SubscribePartition(*key, -1, p.next, p.next_epoch, cookie)
        await (await self.add(p, SubscribeRequest(self.id, [added], [], 0, False)))

    def remove(self, p: Partition) -> None:
        p.subscription = None
        self._ends.pop(p, None)
        self._partitions.pop(p.place[1:], None)
        self.change(SubscribeRequest(self.id, [], [TopicPartition(*p.place[1:])], 0, False))

    def receive(self, payload: bytes) -> None:
        push = DeliverPush.decode(payload)
        key, release = (bytes(push.topic_id), push.partition), partial(self._credit, push.batches)
        cookie, p = self._partitions.get(key, (-1, None))
        if not p or cookie != push.cookie:
            release()
            return
        try:
            if push.error:
                raise Refused(push.error)
            self._fetcher.accept(p, push.batches, release)
        except (Refused, Malformed) as e:
            del self._partitions[key]  # what follows would leave a gap
            self.end(p, e)

    def _credit(self, taken: Data) -> None:
        if taken:
            self.live.tell(CreditRequest(self.id, len(taken)))

    def close(self) -> None:
        self.live.listeners.pop(self.id, None)
        self.change(SubscribeRequest(self.id, [], [], 0, True))
