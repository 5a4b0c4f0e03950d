"""Reading many partitions, in simulated time."""

import asyncio
import struct
from collections import defaultdict
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest
from simulation import OK, Nodes, simulate
from test_leader_moves import hint, push, serve_group, start_worker

from pulsemq import Client, Consumer
from pulsemq._batch import Builder, crc32c
from pulsemq._leasing import LeasedPartition
from pulsemq._protocol.commit_offset import CommitOffsetRequest
from pulsemq._protocol.credit import CreditRequest
from pulsemq._protocol.deliver import DeliverPush
from pulsemq._protocol.fetch import FetchRequest
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.list_offsets import ListOffsetsRequest
from pulsemq._protocol.shared import Failure
from pulsemq._protocol.subscribe import SubscribeRequest
from pulsemq.errors import Code, Disconnected, Refused

VALUE = bytes(2000)


class Logs:
    """Serves the partitions of topic t. A fetch or push carries one record."""

    def __init__(self, nodes: Nodes, partitions: int) -> None:
        self.nodes = nodes
        self.batches: defaultdict[int, list[bytes]] = defaultdict(list)
        self.cookies: dict[int, int] = {}  # of the subscribed partitions
        self.offsets: dict[int, int] = {}  # of their next pushes
        self.credit = self.downloads = 0
        nodes.on_tell = self.add_credit
        nodes.leaders = [1] * partitions
        start = SimpleNamespace(error=OK, offset=0)
        nodes.handlers |= {
            ListOffsetsRequest: lambda *_: SimpleNamespace(items=[start, start]),
            CommitOffsetRequest: lambda _, r: SimpleNamespace(items=[start] * len(r.items)),
            FetchRequest: self.fetch,
            SubscribeRequest: self.subscribe,
        }

    def fetch(self, _: int, r: FetchRequest) -> object:
        log = self.batches[r.partition]
        data = b"".join(log[r.offset : r.offset + 1])
        self.downloads += bool(data)
        return SimpleNamespace(batches=data, high_watermark=len(log))

    def subscribe(self, _: int, r: SubscribeRequest) -> object:
        for removed in r.remove:
            self.cookies.pop(removed.partition, None)
        self.cookies |= {added.partition: added.cookie for added in r.add}
        self.offsets |= {added.partition: added.offset for added in r.add}
        self.credit = r.credit_bytes or self.credit
        asyncio.get_running_loop().call_later(0.001, self.deliver)
        return SimpleNamespace(errors=[])

    def add_credit(self, request: object) -> None:
        if isinstance(request, CreditRequest):
            self.credit += request.bytes
            self.deliver()

    def append(self, partition: int, value: bytes | None = VALUE, epoch: int = -1) -> None:
        """Add a record. None adds a gap, which is a batch without records."""
        builder, log = Builder(), self.batches[partition]
        builder.add(0, None, value, (), 1 << 20)
        batch = builder.build("none")
        if value is None:
            body = batch[21:57] + bytes(4)
            batch = struct.pack(">qiibI", 0, 49, -1, 2, crc32c(body)) + body
        log.append(struct.pack(">q4si", len(log), batch[8:12], epoch) + batch[16:])
        self.deliver()

    def deliver(self) -> None:
        while self.credit > 0:
            behind = [n for n in self.cookies if self.offsets[n] < len(self.batches[n])]
            if not behind:
                return
            partition = min(behind, key=self.offsets.__getitem__)
            batch = self.batches[partition][self.offsets[partition]]
            self.offsets[partition] += 1
            self.credit -= len(batch)
            self.downloads += 1
            self.push(partition, None, batch)

    def push(self, partition: int, error: Failure | None, batch: bytes = b"") -> None:
        payload, cookie = bytearray(), self.cookies[partition]
        DeliverPush(bytes(16), partition, cookie, 1, 0, 0, error, batch).write(payload)
        *_, listener = (each for live in self.nodes.connections for each in live.listeners.values())
        listener(bytes(payload))

    async def idle_consumer(self, client: Client, **options: Any) -> Consumer:
        consumer = client.consumer("t", **options)
        await consumer.begin()
        await asyncio.sleep(0.2)
        assert len(self.cookies) == len(self.nodes.leaders)
        self.nodes.reset_log()
        return consumer


async def read(consumer: Consumer, count: int) -> list[tuple[int, int]]:
    records = [await anext(consumer) for _ in range(count)]
    return [(record.partition, record.offset) for record in records]


@pytest.mark.parametrize("mode", ["pull", "push"])
def test_an_idle_consumer_waits_on_all_partitions(mode: Any) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, consumer = Logs(nodes, 1100), client.consumer("t", mode=mode)
        await consumer.begin()
        await asyncio.sleep(0.2)
        assert (len(logs.cookies), nodes.ms < 250) == (1100, True)
        assert len(nodes.sent(SubscribeRequest)) < 100
        assert all(sent.request.max_wait_ms == 0 for sent in nodes.sent(FetchRequest))
        nodes.reset_log()
        await asyncio.sleep(10)
        assert len(nodes.log) <= 100
        nodes.reset_log()
        logs.append(777)
        assert (await read(consumer, 1), nodes.ms) == ([(777, 0)], 0)

    simulate(test)


def test_a_hot_partition_returns_to_fetching_and_starves_no_other() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 2)
        consumer = await logs.idle_consumer(client, fetch_bytes=4000, buffer_bytes=20_000)
        for partition in [0] * 50 + [1]:
            logs.append(partition)
        await asyncio.sleep(0.1)
        assert list(logs.cookies) == [1]
        records = await read(consumer, 51)
        assert (1, 0) in records[:3]
        assert [offset for partition, offset in records if partition == 0] == list(range(50))
        assert logs.downloads == 51
        await asyncio.sleep(0.1)
        assert sorted(logs.cookies) == [0, 1]

    simulate(test)


@pytest.mark.parametrize(("buffer_bytes", "kept"), [(100, 1), (10_000, 6)])
def test_pushes_far_beyond_the_buffer_are_fetched_later(buffer_bytes: int, kept: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, fetch_bytes = Logs(nodes, 20), buffer_bytes // 2
        consumer = await logs.idle_consumer(
            client, fetch_bytes=fetch_bytes, buffer_bytes=buffer_bytes
        )
        logs.credit = 1 << 20  # like many brokers, each of which overdraws by one batch
        for partition in range(20):
            logs.append(partition)
        await asyncio.sleep(0.1)
        assert (len(logs.cookies), nodes.sent(FetchRequest)) == (kept, [])
        assert await read(consumer, 20) == [(partition, 0) for partition in range(20)]

    simulate(test)


@pytest.mark.parametrize("cause", ["seek", "error", "corruption", "disconnect", "move"])
def test_a_partition_that_leaves_its_subscription_fetches_first(cause: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 1)
        consumer, node = await logs.idle_consumer(client), 2 if cause in ("error", "move") else 1
        match cause:
            case "seek":
                await consumer.seek("t", 0, 0)
            case "error":
                logs.push(0, hint(2))
            case "corruption":
                logs.push(0, None, b"not a batch")
            case "disconnect":
                (await client._cluster.node("consume", 1)).end(Disconnected())
                logs.cookies.clear()
            case "move":
                nodes.leaders, nodes.epoch = [2], 2
                await client._cluster.topic("t", refresh=True)
        logs.append(0)  # its push has the old cookie
        await asyncio.sleep(0.1)
        logs.append(0)
        assert await read(consumer, 2) == [(0, 0), (0, 1)]
        assert [(s.node, s.request.offset) for s in nodes.sent(FetchRequest)] == [(node, 0)]

    simulate(test)


def test_fetches_leave_room_for_pushes() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 100)
        consumer = await logs.idle_consumer(client)
        nodes.handlers[FetchRequest] = lambda *_: None
        for partition in range(1, 100):
            await consumer.seek("t", partition, 0)
        await asyncio.sleep(0.1)
        logs.append(0)
        assert await read(consumer, 1) == [(0, 0)]

    simulate(test)


def test_too_many_subscriptions_is_retried_with_a_backoff() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, consumer = Logs(nodes, 1), client.consumer("t")
        nodes.handlers[SubscribeRequest] = lambda *_: Refused.of(Code.TOO_MANY_SUBSCRIPTIONS, "")
        await consumer.begin()
        await asyncio.sleep(10)
        assert 5 < len(nodes.sent(SubscribeRequest)) < 30
        logs.append(0)
        assert await read(consumer, 1) == [(0, 0)]
        nodes.handlers[SubscribeRequest] = logs.subscribe
        await asyncio.sleep(2)
        assert list(logs.cookies) == [0]

    simulate(test)


def test_a_group_commits_in_one_request_and_refreshes_its_metadata() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes, 200)
        logs, consumer = Logs(nodes, 200), client.group_consumer("g", "t", session_timeout=500)
        for partition in range(200):
            logs.append(partition)
        for _ in range(200):
            consumer.ack(await consumer.poll())
        await consumer.commit()
        await asyncio.sleep(5.5)
        logs.append(7)
        await consumer.poll()
        with patch.object(consumer, "_commit", wraps=consumer._commit) as visited:
            await consumer.commit()
        assert visited.call_count == 1
        assert [len(sent.request.items) for sent in nodes.sent(CommitOffsetRequest)] == [200, 1]
        nodes.leaders[3], nodes.epoch = 2, 2
        nodes.reset_log()
        await asyncio.sleep(60)
        assert [(s.node, s.request.partition) for s in nodes.sent(FetchRequest)] == [(2, 3)]

    simulate(test)


def test_a_retried_commit_of_the_start_includes_no_records() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        logs, unset = Logs(nodes, 1), SimpleNamespace(error=OK, committed=-1, last_epoch=-1)
        nodes.handlers[FetchOffsetsRequest] = lambda *_: SimpleNamespace(items=[unset])
        nodes.handlers[CommitOffsetRequest] = lambda *_: Refused.of(Code.OVERLOADED, "")
        consumer = client.group_consumer("g", "t", start="latest", commit_interval=None)
        await consumer.commit()
        for _ in range(2):
            logs.append(0)
            await consumer.poll()
        nodes.reset_log()
        await asyncio.sleep(2)
        assert {sent.request.items[0].offset for sent in nodes.sent(CommitOffsetRequest)} == {0}

    simulate(test)


def test_a_worker_visits_only_the_partitions_that_have_jobs() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes, 128)
        with patch.object(LeasedPartition, "tick", autospec=True) as tick:
            push(nodes)
            await polling
            await asyncio.sleep(1)
        assert {call.args[0].place.number for call in tick.call_args_list} == {0}
        assert len(nodes.log) <= 10

    simulate(test)
