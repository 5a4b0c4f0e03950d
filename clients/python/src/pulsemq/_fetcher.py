"""Reading ahead, by FETCH or SUBSCRIBE: "Reading" in docs/protocol/behaviour.md."""

from collections.abc import Awaitable, Callable

from pulsemq import _batch
from pulsemq._cluster import TOPIC_GONE, Cluster
from pulsemq._connection import Connection
from pulsemq._delivering import Delivering
from pulsemq._partition import Partition
from pulsemq._prefetched import Prefetched
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq._protocol.shared import Failure
from pulsemq._read_buffer import ReadBuffer
from pulsemq._recovery import Recovery
from pulsemq._tasks import Signal, log, supervise
from pulsemq._wire import Data, Malformed
from pulsemq.errors import Code, Error, PartitionError, Refused
from pulsemq.options import Mode, Reset, Start, require_one_of, require_start

_REFETCHES_MAX = 3

# After these errors, the application has to decide where to continue.
_NEEDS_SEEK = {Code.OFFSET_OUT_OF_RANGE, Code.LOG_TRUNCATED, Code.CORRUPT_RECORD}


class Fetcher:
    """Prefetches records, with a task for each partition."""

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
        self.fetch_bytes, self.buffer_bytes = fetch_bytes, buffer_bytes
        self.arrived = Signal()
        self.buffer = ReadBuffer(fetch_bytes, buffer_bytes, self.arrived)
        self.prefetched = Prefetched(self.buffer, fetch_bytes, self.arrived)
        self._subscriptions: dict[int, Delivering] = {}  # by node
        self.end_member: Callable[[PartitionError, Error], None] | None = None  # only in a group
        self.end_consumer: Callable[[Error], None] = lambda _: None
        self.on_crash: Callable[[Error], None] = lambda _: None

    def start(self, p: Partition) -> None:
        """Read on from its position."""
        if not (p.task or p.paused or p.held):
            p.next, p.next_epoch, p.refetches = p.position, p.position_epoch, 0
            p.recovery = Recovery(self._cluster, p.place)
            p.task = supervise(self._read(p), self.on_crash)

    def stop(self, p: Partition) -> None:
        """Read a partition no more, and return nothing more that was read."""
        if p.task:
            p.task.cancel()
        p.task = None
        self._drop(p)

    def _drop(self, p: Partition) -> None:
        if p.subscription:
            p.subscription.remove(p)
        self.prefetched.drop(p)

    def pause(self, p: Partition) -> None:
        p.paused = True
        self.buffer.admit()
        if p.task and p.task.done():  # an error has stopped it, and resume tries again
            self.stop(p)

    def resume(self, p: Partition) -> None:
        p.paused = False
        self.prefetched.resume(p)
        self.buffer.resume(p)
        self.start(p)

    def make_room(self) -> None:
        """Discard paused partitions' records while the other partitions can't receive any.

        The caller has run out of records. Until then, reading frees the space anyway.
        """
        while self.prefetched.paused and (
            self.buffer.starved or any(s.starved for s in self._subscriptions.values())
        ):
            self.stop(next(reversed(self.prefetched.paused)))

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
                cause = await self._recover(p, e)
                if cause is None:
                    await p.recovery.wait(e)
                elif isinstance(cause, Error) and self._resumes_after(cause):
                    if p.recovery.stop(cause):
                        self._tell(p, cause, stopped=True, needs_seek=False)
                    await p.recovery.wait_to_resume()
                else:
                    self._give_up(p, cause)
                    return

    def _resumes_after(self, e: Error) -> bool:
        # If a group's topic is really gone, the next assignment takes the partition away.
        return e.temporary or (e.code in TOPIC_GONE and self.end_member is not None)

    def _give_up(self, p: Partition, cause: Error | Malformed) -> None:
        topic, _, number = p.place
        if self.end_member and isinstance(cause, Refused) and cause.code not in _NEEDS_SEEK:
            error = PartitionError(topic, number, p.next, True, cause, needs_seek=False)
            self.end_member(error, cause)
        elif isinstance(cause, Error) and cause._permanent:
            log.warning("%s; stopped reading topic %r partition %d", cause, topic, number)
            self.end_consumer(cause)
        else:
            log.warning("%s; stopped reading topic %r partition %d", cause, topic, number)
            self._tell(p, cause, stopped=True)

    async def _pull(self, p: Partition) -> None:
        """Fetch once. If that reaches the end of the partition, wait in a subscription."""
        # One response may arrive while the application reads another.
        await p.drained.until(lambda: p.buffered < 2 * self.fetch_bytes)
        async with self._cluster.leader("consume", p.place) as live:
            if not await self._fetch(p, live):
                return
            try:
                await self._subscription(live).follow(p)
            except Refused as e:
                if e.code != Code.TOO_MANY_SUBSCRIPTIONS:
                    raise
                await p.recovery.wait(e)
        # Until then, the partition's next push would end its subscription again.
        await p.drained.until(lambda: p.buffered < self.fetch_bytes)

    async def _fetch(self, p: Partition, live: Connection) -> bool:
        """Send one FETCH, and return whether the partition should now subscribe."""
        await self.buffer.begin_fetch(p)
        try:
            _, topic_id, number = p.place
            request = FetchRequest(
                topic_id, number, -1, p.next, p.next_epoch, 1, 0, self.fetch_bytes, 0
            )
            response = await live.ask(request, FetchResponse)
            if response.batches:
                self.buffer.expect(len(response.batches))
            accepted = self.accept(p, response.batches)
        finally:
            self.buffer.end_fetch()
        return not accepted or p.next >= response.high_watermark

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

    def is_full(self, p: Partition) -> bool:
        """Return whether a partition should leave its subscription at the next push."""
        return p.buffered >= self.fetch_bytes and (self.mode == "pull" or p.paused)

    def accept(
        self, p: Partition, data: Data, release: Callable[[int], None] | None = None
    ) -> bool:
        """Buffer a response or push, and return whether it has new batches."""
        view = memoryview(data)
        next_offset, epoch = _batch.verify(view)
        if next_offset <= p.next:
            return False
        p.recovery.succeeded()
        p.next, p.next_epoch = next_offset, epoch
        p.refetches, p.from_earliest = 0, False
        self.prefetched.add(p, view, release)
        return True

    async def _recover(self, p: Partition, e: Error | Malformed) -> Error | Malformed | None:
        """Prepare the next attempt, or return the error that stops the partition."""
        if not isinstance(e, Error):
            p.refetches += 1
            return None if p.refetches <= _REFETCHES_MAX else e
        if e.code in TOPIC_GONE:
            try:
                return None if p.place in (await self._cluster.topic(p.place.topic)).places else e
            except Error as failure:
                e = failure if failure.temporary else e
        details = e.details if isinstance(e, Refused) else Failure(0, "")
        if details.offsets and p.from_earliest:
            p.next = details.offsets.earliest
            p.position = p.next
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
        elif not self._cluster.is_outage(e):
            return e
        return None

    def _tell(self, p: Partition, cause: Exception, stopped: bool, needs_seek: bool = True) -> None:
        topic, _, number = p.place
        error = PartitionError(topic, number, p.next, stopped, cause, needs_seek=needs_seek)
        self.prefetched.add_error(p, error)
