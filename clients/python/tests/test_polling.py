"""Polling, buffering and committing, in simulated time."""

import asyncio
import gc
import tracemalloc
from types import SimpleNamespace
from typing import Any

import pytest
from scripted_group import Group
from simulation import OK, Nodes, simulate
from test_leader_moves import serve_group
from test_wide_topic import Logs, read

from pulsemq import Client, PartitionError
from pulsemq._batch import crc32c
from pulsemq._protocol.commit_offset import CommitOffsetRequest
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.list_offsets import ListOffsetsRequest
from pulsemq._transaction_offsets import StagedOffset, stage
from pulsemq.kombu._cursor import Cursor

both_modes = pytest.mark.parametrize("mode", ["pull", "push"])


def commits(nodes: Nodes) -> dict[int, int]:
    return {i.partition: i.offset for s in nodes.sent(CommitOffsetRequest) for i in s.request.items}


@both_modes
def test_a_poll_combines_the_pushes_of_one_partition(mode: Any) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 2)
        consumer = await logs.idle_consumer(client, mode=mode)
        for n in range(600):
            logs.append(n % 2, b"v")
        for partition, offsets in [(0, range(200)), (0, range(200, 300)), (1, range(200))]:
            polled = [(r.partition, r.offset) for r in await consumer.poll(200)]
            assert polled == [(partition, offset) for offset in offsets]
        assert (consumer.positions(), nodes.ms) == ({("t", 0): 300, ("t", 1): 200}, 0)

    simulate(test)


def test_a_poll_returns_the_records_before_an_unreadable_batch() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 1)
        logs.append(0)
        logs.append(0)
        batch = logs.batches[0].pop()
        body = b"\0\7" + batch[23:]  # an unknown codec
        logs.batches[0].append(batch[:17] + crc32c(body).to_bytes(4) + body)
        consumer = await logs.idle_consumer(client)
        assert [r.offset for r in await consumer.poll()] == [0]
        with pytest.raises(PartitionError, match="until you call seek"):
            await consumer.poll()

    simulate(test)


@pytest.mark.parametrize(("seconds", "second_poll"), [(0, 500), (0.02, 1000), (9.99, 500)])
def test_polls_with_a_limit_reach_it_if_that_helps_and_fits_the_poll_interval(
    seconds: float, second_poll: int
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 3000, poll_interval=20)
        consumer.ack(first := await consumer.poll(1000))
        await asyncio.sleep(seconds)
        assert (len(first), len(await consumer.poll(1000))) == (1000, second_poll)
        await consumer.close()
        assert commits(nodes) == {0: 1000}

    simulate(test)


@pytest.mark.parametrize(
    ("each", "fixed", "poll_interval", "sizes"),
    [
        (0, 0, 300, [100, 400, 500, 500]),
        (0.0199, 0, 300, [100, 400, 502, 502]),
        (0.0199, 0, 20, [100, 251, 251]),
        (0, 15, 300, [100, 200, 400, 800]),
        (0.199, 0, 300, [100, 200, 100, 100]),
        (1.99, 0, 300, [100, 37, 37]),
    ],
)
def test_polls_without_a_limit_start_small_and_fit_a_rebalance_and_a_shutdown(
    each: float, fixed: float, poll_interval: float, sizes: list[int]
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 2000, poll_interval=poll_interval)
        polled = []
        for _ in sizes:
            polled.append(len(records := await consumer.poll()))
            await asyncio.sleep(fixed + each * polled[-1])
            consumer.ack(records)
        assert polled == sizes

    simulate(test)


async def test_the_first_poll_splits_a_stored_batch(client: Client, topic: str) -> None:
    await client.producer().send_batch(topic, ["v"] * 300)
    assert len(await client.group_consumer(topic, topic).poll()) == 100


@both_modes
@pytest.mark.parametrize(("size", "count"), [(10, 4000), (30_000, 40)])
def test_a_stalled_consumer_retains_at_most_twice_its_buffer(
    mode: Any, size: int, count: int
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, limit = Logs(nodes, 20), 200_000
        consumer = await logs.idle_consumer(
            client, mode=mode, fetch_bytes=20_000, buffer_bytes=limit
        )
        credit, logs.credit = logs.credit, 0
        for n in range(count):
            logs.append(n % 20, bytes(size))
        tracemalloc.start()
        logs.credit = credit
        logs.deliver()
        await asyncio.sleep(1)
        gc.collect()
        retained, _ = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert limit / 2 < retained <= 2 * limit
        assert len(set(await read(consumer, count))) == logs.downloads == count

    simulate(test)


def test_fetches_reserve_room_for_large_batches() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 64)
        for partition in range(64):
            logs.append(partition)
        await client.consumer("t", fetch_bytes=100, buffer_bytes=20_000).begin()
        await asyncio.sleep(1)
        assert 5 <= logs.downloads <= 10

    simulate(test)


@both_modes
def test_a_pause_keeps_records_until_another_partition_needs_the_space(mode: Any) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 2)
        consumer = await logs.idle_consumer(client, mode=mode, fetch_bytes=9000, buffer_bytes=9000)
        for _ in range(20):
            logs.append(0)
        for offset in range(20):
            assert await read(consumer, 1) == [(0, offset)]
            for partition in (0, 1):
                await consumer.pause("t", partition)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(consumer.poll(), 0.1)
            for partition in (0, 1):
                await consumer.resume("t", partition)
        assert logs.downloads == 20

        for partition in (0, 1):
            for _ in range(20):
                logs.append(partition)
            await asyncio.sleep(0.1)
        await consumer.pause("t", 0)
        assert await read(consumer, 20) == [(1, n) for n in range(20)]
        await consumer.resume("t", 0)
        assert await read(consumer, 20) == [(0, n) for n in range(20, 40)]

    simulate(test)


async def test_a_pause_in_the_middle_of_a_batch_skips_nothing(client: Client, topic: str) -> None:
    await client.admin.alter_topic(topic, partitions=2)
    async with client.producer() as producer:
        for n in range(60):
            await producer.submit(topic, "v", partition=n % 2)
    consumer, seen = client.consumer(topic), list[tuple[int, int]]()
    async with asyncio.timeout(60):
        for _ in range(60):
            seen += await read(consumer, 1)
            await consumer.pause(topic, seen[-1][0])
            await consumer.resume(topic, 1 - seen[-1][0])
    assert [offset for _, offset in seen] == [n // 2 for n in range(60)]


@pytest.mark.parametrize("how", ["ack", "commit", "transaction"])
def test_a_gap_is_committed_with_the_record_before_it(how: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        logs, consumer = Logs(nodes, 1), client.group_consumer("g", "t")
        for value in (b"v", None, None, b"v"):
            logs.append(0, value)
        await consumer.begin()
        await asyncio.sleep(0.1)
        (record,) = await consumer.poll(1)
        await asyncio.sleep(2)
        assert commits(nodes) == {}
        if how == "transaction":
            stage(staged := set[StagedOffset](), consumer, record)
            assert staged.pop().offset == 3
        else:
            if how == "commit":
                await consumer.commit()
            else:
                consumer.ack(record)
            await asyncio.sleep(2)
            assert commits(nodes) == {0: 3}

    simulate(test)


def test_a_private_queue_reads_past_expired_messages() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 1)
        logs.append(0, None)
        logs.append(0)
        cursor = await Cursor.open(client._cluster, "t", "earliest")
        assert (await cursor.read(), cursor.at_end) == ([], False)
        assert [record.offset for record in await cursor.read()] == [1]

    simulate(test)


@pytest.mark.parametrize(
    ("evidence", "wanted"), [("none", {}), ("commit", {0: 1, 1: 0}), ("ack", {0: 1, 1: 0})]
)
def test_without_commit_start_only_a_group_that_commits_stores_its_start(
    evidence: str, wanted: dict[int, int]
) -> None:
    def fetch_offsets(*_: object) -> object:
        return SimpleNamespace(items=[SimpleNamespace(error=OK, committed=-1, last_epoch=-1)])

    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes, 2)
        Logs(nodes, 2).append(0)
        nodes.handlers[FetchOffsetsRequest] = fetch_offsets
        async with client.group_consumer(
            "g", "t", start="latest", commit_interval=None, commit_start=False
        ) as group:
            records = await group.poll()
            await asyncio.sleep(2)
            if evidence == "ack":
                group.ack(records)
            if evidence == "commit":
                await group.commit()
        assert commits(nodes) == wanted

    simulate(test)


def test_the_stored_start_is_not_after_a_seek() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        logs, found = (
            Logs(nodes, 1),
            SimpleNamespace(error=OK, committed=-1, last_epoch=-1, offset=3),
        )
        for kind in (FetchOffsetsRequest, ListOffsetsRequest):
            nodes.handlers[kind] = lambda *_: SimpleNamespace(items=[found, found])
        for _ in range(3):
            logs.append(0)
        group = client.group_consumer(
            "g", "t", start="latest", commit_interval=None, commit_start=False
        )
        await group.begin()
        await asyncio.sleep(0.1)
        await group.seek("t", 0, 1)
        stage(set(), group, await anext(group))
        await asyncio.sleep(0.1)
        assert commits(nodes) == {0: 1}

    simulate(test)


def test_a_suspended_member_returns_no_buffered_records() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        logs, consumer = Logs(nodes, 1), client.group_consumer("g", "t", commit_interval=None)
        logs.append(0)
        logs.append(0)
        await anext(consumer)
        await asyncio.sleep(0.1)
        nodes._clock.now += 31
        assert (await anext(consumer)).offset == 0  # it has rejoined

    simulate(test)
