"""OpenOffsets agrees with a set."""

import random
from itertools import pairwise

import pytest

from pulsemq._open_offsets import END, OpenOffsets
from pulsemq.record import Record


def records_at(offsets: list[int]) -> list[Record]:
    return [Record("t", 0, offset, 0, None, None) for offset in offsets]


@pytest.mark.parametrize("seed", range(20))
def test_random_reads_and_acks(seed: int) -> None:
    rng, actual, model, position = random.Random(seed), OpenOffsets(), set[int](), 0
    for step in range(200):
        offset = rng.randrange(max(position - 20, 0), position + 1)
        match rng.choice(["read", "read", "ack", "ack", "ack", "ack many", "rewind", "reopen"]):
            case "read":
                read = sorted(rng.sample(range(position, position + 6), rng.randint(1, 6)))
                actual.add(records_at(read), -1, step // 4)
                model, position = model | set(read), read[-1] + 1
            case "ack":
                actual.close(offset, offset + 1)
                model.discard(offset)
            case "ack many":
                actual.close(offset, end := offset + rng.randint(1, 12))
                model -= set(range(offset, end))
            case "rewind":
                actual.close(offset, END)
                model, position = {o for o in model if o < offset}, offset
            case "reopen" if offset < position:
                actual.reopen(offset, step // 4)
                model.add(offset)
        assert [o for run in actual.runs for o in range(run.base, run.next)] == sorted(model)
        assert all(run.base < run.next for run in actual.runs)
        assert all(a.next <= b.base for a, b in pairwise(actual.runs))
        first = min((o for o in model if o >= offset), default=None)
        assert actual.first(offset) == (None if first is None else (first, -1))
        assert (offset in actual, bool(actual)) == (offset in model, bool(model))


def test_consecutive_reads_share_a_run() -> None:
    offsets = OpenOffsets()
    for offset in range(100):
        offsets.add(records_at([offset]), 1, 5.0)
        if offset % 2:
            offsets.close(offset // 2, offset // 2 + 1)
    assert [(run.base, run.next) for run in offsets.runs] == [(50, 100)]
