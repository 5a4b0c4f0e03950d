"""A consumer's buffered records: "Polling and buffering" in docs/protocol/behaviour.md."""

from collections import OrderedDict
from collections.abc import Callable, Container
from typing import cast

from pulsemq import _batch
from pulsemq._cluster import Place
from pulsemq._partition import Chunk, Partition
from pulsemq._read_buffer import ReadBuffer
from pulsemq._tasks import Signal
from pulsemq.errors import PartitionError

# The Python objects of a chunk need about this many bytes.
_CHUNK_OVERHEAD = 512

# Smaller pushes are copied into a shared chunk until it has this size, to save that overhead.
_SHARED_CHUNK_BYTES = 16 * _CHUNK_OVERHEAD

# How long a handler loop starts calls for one partition before the others get their turns.
_TURN_SECONDS_MAX = 1


class Prefetched:
    """Gives the partitions turns. A partition with chunks is in either _ready or paused.

    Decoded records can be many times larger than their batch, so only one batch is kept decoded,
    and one more for each busy partition.
    """

    def __init__(self, buffer: ReadBuffer, turn_bytes: int, arrived: Signal) -> None:
        self._buffer, self._turn_bytes, self._arrived = buffer, turn_bytes, arrived
        self._ready: OrderedDict[Partition, None] = OrderedDict()
        self.paused: dict[Partition, None] = {}  # those that were paused when their turn came
        self._decoded: set[Partition] = set()  # those whose current batch is decoded
        self.busy: Container[Place] = ()  # a handler has a call for these, so their turn waits

    def add(self, p: Partition, view: memoryview, release: Callable[[int], None] | None) -> None:
        """Buffer verified batches."""
        size, last = len(view), p.chunks[-1] if p.chunks else None
        if size >= _SHARED_CHUNK_BYTES:
            kept_alive = len(cast(bytes, view.obj))
            self._append(p, Chunk(view, kept_alive + _CHUNK_OVERHEAD, release))
        elif (
            last
            and isinstance(last.data, bytearray)
            and not last.batches
            and last.size < min(_SHARED_CHUNK_BYTES, self._turn_bytes)
        ):
            last.data += view
            last.size += size
            self._charge(p, size)
        else:
            self._append(p, Chunk(bytearray(view), size + _CHUNK_OVERHEAD, release))

    def add_error(self, p: Partition, error: PartitionError) -> None:
        """Report an error after the partition's buffered records."""
        self._append(p, Chunk(b"", 0, error=error))

    def _append(self, p: Partition, chunk: Chunk) -> None:
        if not p.chunks:
            self._ready[p] = None
        p.chunks.append(chunk)
        self._charge(p, chunk.size)

    def _charge(self, p: Partition, size: int) -> None:
        p.buffered += size
        self._buffer.add(size)
        self._arrived.notify()

    def current(self) -> Partition | None:
        """Return the partition whose turn it is. A turn excludes chunks that arrive during it."""
        while p := self._first_idle():
            if not p.paused:
                p.turn_bytes = p.turn_bytes or min(p.buffered, self._turn_bytes)
                return p
            self.paused[p] = self._ready.pop(p)
        return None

    def _first_idle(self) -> Partition | None:
        for p in self._ready:
            if p.place not in self.busy:
                return p
        return None

    def handled(self, p: Partition, seconds: float) -> None:
        """Count a handler call's time toward the partition's turn."""
        p.handled_seconds += seconds
        if p.handled_seconds >= _TURN_SECONDS_MAX:
            p.handled_seconds = 0
            if p in self._ready:
                self._ready.move_to_end(p)

    def resume(self, p: Partition) -> None:
        if p in self.paused:
            self._ready[p] = self.paused.pop(p)
        self._arrived.notify()

    def advance(self, p: Partition) -> None:
        """Move past finished and empty batches, up to the next record or error."""
        while not p.records:
            if batch := p.batch:
                if p in self._decoded:
                    self._decoded.remove(p)
                elif batch.count:
                    return
                if batch.next > p.position:
                    p.skip_to(batch.next, batch.epoch)
            if not p.chunks or (chunk := p.chunks[0]).error:
                return
            chunk.batches = chunk.batches or _batch.split(chunk.data, verified=True)
            p.batch = next(chunk.batches, None)
            if not p.batch:
                self.finish(p)

    def decode(self, p: Partition) -> bool:
        """Return whether the current partition has records. If not, its turn may have ended."""
        if p.records:
            return True
        if not p.batch or p in self._decoded:
            self.advance(p)
        if not p.batch or not p.turn_bytes:
            return False
        records = p.batch.records(p.place.topic, p.place.number)
        records.reverse()
        while records and records[-1].offset < p.position:
            records.pop()
        for other in [q for q in self._decoded if q.place not in self.busy]:
            other.records.clear()  # it was paused, and will decode its batch again
            self._decoded.remove(other)
        self._decoded.add(p)
        p.records, p.records_epoch = records, p.batch.epoch
        return bool(records)

    def finish(self, p: Partition) -> None:
        """Discard a partition's oldest chunk, and end its turn if that is nearly used up."""
        chunk = p.chunks.popleft()
        p.buffered -= chunk.size
        p.turn_bytes -= chunk.size
        if not p.chunks:
            p.turn_bytes = 0
            self._ready.pop(p, None)
            self.paused.pop(p, None)
        elif p.turn_bytes <= p.chunks[0].size // 2:
            p.turn_bytes = 0
            if p in self._ready:
                self._ready.move_to_end(p)
        self._buffer.remove(chunk.size)
        if chunk.release:
            chunk.release(len(chunk.data))
        p.drained.notify()

    def drop(self, p: Partition) -> None:
        """Discard everything that is buffered for a partition."""
        p.batch, p.records = None, []
        self._decoded.discard(p)
        while p.chunks:
            self.finish(p)
