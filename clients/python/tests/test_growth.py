"""Ten times the load costs about ten times the work, and leaves nothing behind."""

import asyncio
import gc
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple

import pytest
from simulation import Nodes, simulate
from test_wide_topic import Logs

from pulsemq import Client
from pulsemq._tasks import within

Operation = Callable[[], Awaitable[object]]


def waiting_send(client: Client) -> Operation:
    producer = client.producer(buffer_bytes=1000)
    return lambda: producer.send("t", bytes(100))


def timed_out_request(client: Client) -> Operation:
    requester = client.requester("replies")

    async def request() -> None:
        with suppress(TimeoutError):
            await requester.request("t", "v", timeout=0.5)

    return request


def canceled_read(client: Client) -> Operation:
    consumer = client.consumer("t")
    return lambda: within(0.1, consumer.poll())


def short_lived_producer(client: Client) -> Operation:
    return lambda: client.producer().send("t", "v")


def short_lived_consumer(client: Client) -> Operation:
    async def read() -> None:
        async with client.consumer("t") as consumer:
            await within(0.1, consumer.poll())

    return read


class Cost(NamedTuple):
    lines: int  # of Python code that were executed
    tasks: int
    timers: int
    objects: int


async def measure(operation: Operation, count: int, nodes: Nodes) -> Cost:
    lines, previous = 0, sys.gettrace()

    def trace(*_: object) -> Any:
        nonlocal lines
        lines += 1
        return trace

    sys.settrace(trace)
    try:
        await asyncio.gather(*(operation() for _ in range(count)))
    finally:
        sys.settrace(previous)
    await asyncio.sleep(1)
    nodes.reset_log()
    gc.collect()
    loop: Any = asyncio.get_running_loop()
    timers = sum(not timer.cancelled() for timer in loop._scheduled)
    return Cost(lines, len(asyncio.all_tasks()), timers, count_objects())


def count_objects() -> int:
    """Count the SDK's objects and all futures."""
    kinds = map(type, gc.get_objects())
    return sum(str(kind.__module__).startswith(("pulsemq", "_asyncio")) for kind in kinds)


@pytest.mark.parametrize(
    "prepare",
    [waiting_send, timed_out_request, canceled_read, short_lived_producer, short_lived_consumer],
)
def test_growth(prepare: Callable[[Client], Operation]) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        Logs(nodes, 1)
        operation = prepare(client)
        await operation()
        few, many = await measure(operation, 50, nodes), await measure(operation, 500, nodes)
        assert many.lines <= 12 * few.lines
        assert (many.tasks, many.timers) == (few.tasks, few.timers)
        assert many.objects <= few.objects + 100, "expected far less than one per operation"

    simulate(test)
