"""The order and cost of fetches that wait for memory."""

import asyncio
from typing import Any

from pulsemq._read_buffer import ReadBuffer
from pulsemq._tasks import Signal


class CountingPartition:
    is_paused = True
    checks = 0

    @property
    def paused(self) -> bool:
        self.checks += 1
        return self.is_paused


async def test_paused_fetches_keep_their_order_and_are_not_scanned() -> None:
    buffer = ReadBuffer(1, 1, Signal())
    partitions: list[Any] = [CountingPartition() for _ in range(100)]
    admitted = []

    async def fetch(p: Any) -> None:
        await buffer.begin_fetch(p)
        admitted.append(p)
        buffer.end_fetch()

    buffer.add(1)
    tasks = [asyncio.create_task(fetch(p)) for p in partitions]
    await asyncio.sleep(0)
    assert sum(p.checks for p in partitions) == len(partitions)
    for p in partitions[1::2] + partitions[::2]:
        p.is_paused = False
        buffer.resume(p)
    for task in tasks[10:90]:
        task.cancel()
    await asyncio.wait(tasks[10:90])
    buffer.remove(1)
    await asyncio.wait(tasks)
    assert admitted == partitions[:10] + partitions[90:]
