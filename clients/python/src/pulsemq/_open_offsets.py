"""The messages of one partition that the application has received and not acked."""

from bisect import bisect_right
from dataclasses import dataclass
from operator import attrgetter

from pulsemq.record import Record

END = 1 << 63  # after every offset

# Beyond this many runs, copy joins them. They then also cover offsets that no ack will close.
_COPIED_RUNS_MAX = 10_000

_next_of = attrgetter("next")


@dataclass(slots=True)
class Run:
    """The open messages at the offsets [base, next)."""

    base: int
    next: int
    epoch: int  # the leader epoch of the record before each of them, or -1
    opened: float


class OpenOffsets:
    """Runs are sorted, don't overlap and are never empty. Every offset in a run is a message."""

    __slots__ = ("runs",)

    def __init__(self) -> None:
        self.runs: list[Run] = []

    def __bool__(self) -> bool:
        return bool(self.runs)

    def __contains__(self, offset: int) -> bool:
        index = bisect_right(self.runs, offset, key=_next_of)
        return index < len(self.runs) and self.runs[index].base <= offset

    def add(self, records: list[Record], epoch: int, opened: float) -> None:
        """Open the messages of a read. They must come after all open messages."""
        base, end = records[0].offset, records[-1].offset + 1
        if end - base == len(records):
            self.append(base, end, epoch, opened)
        else:
            for record in records:
                self.append(record.offset, record.offset + 1, epoch, opened)

    def append(self, base: int, end: int, epoch: int, opened: float) -> None:
        runs = self.runs
        last = runs[-1] if runs else None
        if last is not None and last.next == base and last.epoch == epoch and last.opened == opened:
            last.next = end
        else:
            runs.append(Run(base, end, epoch, opened))

    def reopen(self, offset: int, opened: float) -> None:
        """Open a message again, at any offset."""
        if offset not in self:
            index = bisect_right(self.runs, offset, key=_next_of)
            self.runs.insert(index, Run(offset, offset + 1, -1, opened))

    def copy(self, source: OpenOffsets, base: int, end: int) -> None:
        """Open the messages at the offsets [base, end) that are open in source."""
        runs, others = self.runs, source.runs
        for i in range(bisect_right(others, base, key=_next_of), len(others)):
            if (other := others[i]).base >= end:
                break
            run = Run(max(other.base, base), min(other.next, end), other.epoch, 0)
            self.close(run.base, run.next)
            index = bisect_right(runs, run.base, key=_next_of)
            if index and (
                (runs[index - 1].next, runs[index - 1].epoch) == (run.base, run.epoch)
                or len(runs) >= _COPIED_RUNS_MAX
            ):
                runs[index - 1].next = run.next
            else:
                runs.insert(index, run)

    def close(self, base: int, end: int) -> None:
        """Close the open messages at the offsets [base, end)."""
        runs = self.runs
        index = 0 if not runs or base < runs[0].next else bisect_right(runs, base, key=_next_of)
        while index < len(runs) and (run := runs[index]).base < end:
            if run.base < base:
                index += 1
                if end < run.next:
                    runs.insert(index, Run(end, run.next, run.epoch, run.opened))
                run.next = base
            elif end < run.next:
                run.base = end
            else:
                del runs[index]

    def first(self, start: int = 0) -> tuple[int, int] | None:
        """Return the offset and the epoch of the first open message at or after start."""
        index = bisect_right(self.runs, start, key=_next_of)
        if index == len(self.runs):
            return None
        return max(self.runs[index].base, start), self.runs[index].epoch
