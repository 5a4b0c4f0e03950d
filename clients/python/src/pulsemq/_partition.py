"""The state of a partition that a consumer reads."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pulsemq._batch import Batch
from pulsemq._cluster import Place
from pulsemq._open_offsets import OpenOffsets
from pulsemq._recovery import Recovery
from pulsemq._tasks import Signal
from pulsemq._wire import Data
from pulsemq.errors import PartitionError
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq._delivering import Delivering
    from pulsemq._handler_loop import Call
    from pulsemq._transaction_offsets import StagedOffset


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
    open: OpenOffsets = field(default_factory=OpenOffsets)  # only in a group
    committed: int = -1
    start: int = -1  # where a group that had no offset found the latest record, or its start time
    gap: range = range(0)  # the last offsets without records that the position has passed
    located: bool = False  # its start is known, and in a group it is taken over
    from_earliest: bool = False  # it wants the earliest record, and has read none yet
    paused: bool = False
    held: bool = False  # by the group, which is about to read it or to give it up
    surrendered: bool = False  # it was lost, or a revoke callback may have discarded its records
    # In manual mode, the messages whose handler returned without an ack. They wait for a commit().
    collected: OpenOffsets = field(default_factory=OpenOffsets)
    # The handler calls from before a seek that wait for their sends. No commit passes them.
    earlier_calls: set[Call] = field(default_factory=set)
    truncated_end: int = 0  # a truncation has removed open messages before this offset
    replacements: dict[int, int] = field(default_factory=dict)  # hashes of the messages now there
    moves: int = 0  # how often the position was set
    refetches: int = 0
    recovery: Recovery = field(init=False)  # of its task
    task: asyncio.Task[None] | None = None
    subscription: Delivering | None = None
    chunks: deque[Chunk] = field(default_factory=deque)  # prefetched, oldest first
    buffered: int = 0  # the size of those chunks
    drained: Signal = field(default_factory=Signal)  # one of them has been finished
    batch: Batch | None = None  # the current batch of the oldest chunk
    records: list[Record] = field(default_factory=list)  # the rest of that batch, in reverse
    records_epoch: int = -1
    turn_bytes: int = 0  # what is left of its turn
    handled_seconds: float = 0  # by a handler loop, since the partition last yielded its turn
    acks: Acks = field(default_factory=Acks)

    @property
    def processed(self) -> int:
        """The offset to commit: that of the first open message, or else the position."""
        return self.open.runs[0].base if self.open.runs else self.position

    @property
    def processed_epoch(self) -> int:
        return self.open.runs[0].epoch if self.open.runs else self.position_epoch

    def resume_offset(self) -> int:
        """Return where reading continues after a transaction aborts."""
        return max(self.acks.acked, self.processed)

    def awaits_retry(self) -> bool:
        """Return whether the record of an aborted transaction has not been acked again."""
        return self.acks.rewind and self.acks.failed >= self.resume_offset()

    def uncommitted_before(self, offset: int) -> bool:
        """Return whether a record before an offset was returned, and has not been committed."""
        return self.before_gap(offset) > max(self.committed, self.acks.began)

    def move(self, offset: int, epoch: int = -1) -> None:
        self.next = self.position = offset
        self.next_epoch = self.position_epoch = epoch
        self.open.runs.clear()
        self.from_earliest, self.gap = False, range(0)
        self.moves += 1

    def skip_to(self, offset: int, epoch: int) -> None:
        """Pass offsets that have no messages."""
        self.gap = range(self.before_gap(self.position), offset)
        self.position, self.position_epoch = offset, epoch

    def before_gap(self, offset: int) -> int:
        """Return the start of the gap that ends at an offset, or else the offset."""
        return self.gap.start if offset == self.gap.stop else offset


@dataclass(slots=True, eq=False)
class Chunk:
    """Encoded batches on their way to the application, or an error to report."""

    data: Data
    size: int  # bytes, as counted against the buffer
    release: Callable[[int], None] | None = None  # returns its credit in push mode
    error: PartitionError | None = None
    batches: Iterator[Batch] | None = None  # the remaining ones, once reading has begun


def key_of(p: Partition) -> tuple[str, int]:
    return p.place.topic, p.place.number
