"""When batches wait for more messages, in simulated time."""

import asyncio
import random

import pytest
from simulation import STORED, Nodes, simulate

from pulsemq import Client, Message, Producer, SendsFailed
from pulsemq._protocol.produce import ProduceRequest
from pulsemq.errors import Code, Disconnected, Error, Refused


async def stall(producer: Producer, nodes: Nodes, partitions: int) -> Producer:
    """Leave a request unanswered on this many partitions, numbered from 100."""
    await producer.send("t", "v", partition=0)
    nodes.handlers[ProduceRequest] = lambda _, r: None if r.partition >= 100 else STORED
    await submit(producer, *range(100, 100 + partitions))
    await asyncio.sleep(0.02)
    nodes.reset_log()
    return producer


async def submit(producer: Producer, *partitions: int) -> None:
    for partition in partitions:
        await producer.submit("t", "v", partition=partition)
        await asyncio.sleep(1e-6)


async def requests(nodes: Nodes) -> list[tuple[int, int]]:
    """Return the millisecond and partition of each request."""
    await asyncio.sleep(1.2)
    return [(sent.ms, sent.request.partition) for sent in nodes.sent(ProduceRequest)]


def test_keyed_messages_batch() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer, keys = client.producer(linger=0.01), random.Random(1)
        for _ in range(2000):
            for _ in range(10):
                await producer.submit("t", "v", key=keys.randbytes(8))
            await asyncio.sleep(0.0001)
        assert await producer.flush() == 0
        assert 20_000 / len(nodes.sent(ProduceRequest)) >= 7

    simulate(test)


@pytest.mark.parametrize(
    ("stalled", "linger", "ms"),
    [(0, 0.01, 0), (3, 0.01, 0), (4, 0.01, 10), (4, 0, 0), (4, 1.1, 1100)],
)
def test_a_message_waits_only_behind_four_partitions(stalled: int, linger: float, ms: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await submit(await stall(client.producer(linger=linger), nodes, stalled), 0)
        assert await requests(nodes) == [(ms, 0)]

    simulate(test)


@pytest.mark.parametrize("order", [(0, 2, 1, 0), (0, 0, 2, 1), (0, 2, 0, 1)])
def test_a_free_slot_goes_to_the_oldest_batch(order: tuple[int, ...]) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await submit(await stall(client.producer(linger=0.01), nodes, 3), *order)
        assert await requests(nodes) == list(enumerate(order))

    simulate(test)


@pytest.mark.parametrize("cause", ["flush", "close", "records", "bytes"])
def test_the_linger_ends_early(cause: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = await stall(client.producer(linger=0.01, batch_records=2), nodes, 4)
        await submit(producer, 0)
        if cause in ("flush", "close"):
            with pytest.raises(SendsFailed, match="4 messages"):  # the stalled ones
                await getattr(producer, cause)()
        else:
            await producer.submit("t", bytes(1 if cause == "records" else 300_000), partition=0)
        assert (await requests(nodes))[0] == (0, 0)

    simulate(test)


@pytest.mark.parametrize(
    "error",
    [Disconnected(), *(Refused.of(code, "") for code in (Code.TIMED_OUT, Code.UNKNOWN_TOPIC))],
)
def test_a_failed_or_leaderless_partition_frees_its_slot(error: Error) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders[1] = 0
        producer = await stall(client.producer(linger=0.1), nodes, 3)
        nodes.handlers[ProduceRequest] = lambda _, r: STORED if r.partition else error
        await submit(producer, 0, 1, 2)
        assert next(ms for ms, partition in await requests(nodes) if partition == 2) < 10

    simulate(test)


@pytest.mark.parametrize(("connects", "ms"), [(False, 0), (True, 10)])
def test_a_partition_uses_a_slot_only_once_it_is_connected(connects: bool, ms: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders[100:104] = [3] * 4
        producer = client.producer(linger=0.01)
        nodes.gone = set() if connects else {3}
        await submit(await stall(producer, nodes, 4), 0)
        assert await requests(nodes) == [(ms, 0)]

    simulate(test)


def test_a_delivery_timeout_frees_the_slot() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = await stall(client.producer(linger=0.01, delivery_timeout=0.1), nodes, 4)
        with pytest.raises(SendsFailed, match="4 messages"):
            await producer.flush()
        nodes.reset_log()
        await submit(producer, 0)
        assert await requests(nodes) == [(0, 0)]

    simulate(test)


def test_a_long_linger_applies_while_the_partition_has_a_request_in_flight() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await submit(await stall(client.producer(linger=0.15), nodes, 1), 100)
        assert await requests(nodes) == [(150, 100)]

    simulate(test)


@pytest.mark.parametrize(
    ("stalled", "messages", "ms"), [(4, 9000, 1), (80, 9000, 10), (400, 9000, 25), (200, 0, 1)]
)
def test_the_default_linger_grows_with_the_load(stalled: int, messages: int, ms: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [1] * 500
        producer = await stall(client.producer(), nodes, stalled)
        await producer.submit_batch("t", [Message("v", partition=100)] * messages)
        await asyncio.sleep(0.1)
        nodes.reset_log()
        await submit(producer, 0)
        assert await requests(nodes) == [(ms, 0)]

    simulate(test)


@pytest.mark.parametrize("busy", [False, True])
def test_batches_keep_filling_only_while_the_loop_is_busy(busy: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = await stall(client.producer(linger=0), nodes, 0)
        for _ in range(100):
            for partition in range(100):
                await producer.submit("t", "v", partition=partition)
            if busy:
                nodes._clock.now += 0.002
            await asyncio.sleep(0 if busy else 0.002)
        sent = len(nodes.sent(ProduceRequest))
        assert 390 <= sent <= 1000 if busy else sent == 10_000

    simulate(test)


def test_single_messages_are_written_at_once_and_bursts_share_a_batch() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = await stall(client.producer(), nodes, 0)
        for burst, at_once, total in (1, 1, 1), (2, 1, 2), (2, 0, 1), (1, 0, 1), (1, 1, 1):
            for _ in range(burst):
                await producer.submit("t", "v", partition=0)
            assert len(nodes.sent(ProduceRequest)) == at_once
            assert len(await requests(nodes)) == total
            nodes.reset_log()
        await producer.submit_batch("t", [Message("v", partition=0)] * 2)
        assert await requests(nodes) == [(0, 0)]

    simulate(test)
