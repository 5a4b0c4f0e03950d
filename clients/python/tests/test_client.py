"""The client against a real broker's process."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from unittest.mock import ANY

import pytest

import pulsemq
from pulsemq.testing import Broker

LONG = 60  # seconds that are only reached when something is broken


@pytest.fixture
async def client(broker: Broker) -> AsyncIterator[pulsemq.Client]:
    async with await pulsemq.connect(broker.address) as client:
        yield client


async def read(consumer: pulsemq.Consumer, count: int) -> list[pulsemq.Record]:
    async with asyncio.timeout(LONG):
        return [await anext(consumer) for _ in range(count)]


async def test_send_and_read(client: pulsemq.Client) -> None:
    await client.admin.create_topic("orders", 3)
    async with client.producer() as producer:
        results = [
            await producer.submit("orders", f"{i}", key=f"customer {i % 7}", headers={"n": b"1"})
            for i in range(1000)
        ]
        stored = [await result for result in results]
        single = await producer.send("orders", None, partition=2, timestamp=5)
    assert {r.durability for r in stored} == {"sync"}
    async with client.consumer("orders") as consumer:
        records = await read(consumer, 1001)
    places = {(r.partition, r.offset): r for r in records}
    assert len(places) == 1001
    for i, result in enumerate(stored):
        assert result.offset is not None
        record = places[result.partition, result.offset]
        assert (record.value, record.key) == (b"%d" % i, b"customer %d" % (i % 7))
        assert record.headers == (("n", b"1"),)
    by_key: dict[bytes | None, list[int]] = {}
    for record in records:
        by_key.setdefault(record.key, []).append(int(record.value or b"0"))
    assert all(values == sorted(values) for values in by_key.values())
    assert single.offset is not None
    assert places[2, single.offset].value is None
    assert places[2, single.offset].timestamp == 5


async def test_broker_dies(broker: Broker, client: pulsemq.Client) -> None:
    """Each record is there once, in order, whatever was unanswered when the broker was killed."""
    await client.admin.create_topic("log", 1)
    producer = client.producer(batch_records=10)
    consumer = client.consumer("log")
    results = []
    for i in range(3000):
        results.append(await producer.submit("log", str(i)))
        if i in (1000, 2000):
            await results[i - 500]
            broker.kill()
            broker.start()
    async with asyncio.timeout(LONG):
        offsets = [(await result).offset for result in results]
    assert offsets == list(range(3000))
    assert [int(r.value or b"") for r in await read(consumer, 3000)] == list(range(3000))
    await producer.close()


async def test_rejections(client: pulsemq.Client) -> None:
    await client.admin.create_topic("small", 1, config={"max.message.bytes": "2000"})
    with pytest.raises(pulsemq.Refused) as exists:
        await client.admin.create_topic("small", 1)
    assert exists.value.code == pulsemq.Code.TOPIC_EXISTS
    async with client.producer() as producer:
        with pytest.raises(pulsemq.Refused, match="UNKNOWN_TOPIC"):
            await producer.send("nowhere", b"")
        with pytest.raises(pulsemq.Refused, match="INVALID_PARTITION"):
            await producer.send("small", b"", partition=1)
        # The batch is too large, and one record of it too old to be true: the others are stored.
        futures = [await producer.submit("small", b"a" * 900) for _ in range(5)]
        futures.append(await producer.submit("small", b"large" * 1000))
        ahead = datetime.now(UTC) + timedelta(days=900)
        futures.append(
            await producer.submit("small", b"early", timestamp=int(ahead.timestamp() * 1000))
        )
        futures.append(await producer.submit("small", b"last"))
        outcomes = await asyncio.gather(*futures, return_exceptions=True)
    codes = [o.code if isinstance(o, pulsemq.Refused) else None for o in outcomes]
    wants = [None] * 5 + [pulsemq.Code.BATCH_TOO_LARGE, pulsemq.Code.INVALID_TIMESTAMP, None]
    assert codes == wants
    async with client.consumer("small") as consumer:
        values = [r.value for r in await read(consumer, 6)]
    assert values == [b"a" * 900] * 5 + [b"last"]


async def test_keys_map_to_partitions(client: pulsemq.Client) -> None:
    await client.admin.create_topic("times", 1)
    async with client.producer() as producer:
        for i in range(10):
            await producer.send("times", str(i), timestamp=1_700_000_000_000 + i * 1000)
    since = datetime.fromtimestamp(1_700_000_004, UTC)
    async with client.consumer("times", start=since) as consumer:
        assert [r.value for r in await read(consumer, 2)] == [b"4", b"5"]
        assert consumer.positions() == {("times", 0): 6}
        await consumer.seek("times", 0, 1)
        assert [r.value for r in await read(consumer, 2)] == [b"1", b"2"]
        await consumer.seek("times", 0, 99)
        with pytest.raises(pulsemq.PartitionError, match="OFFSET_OUT_OF_RANGE") as stopped:
            await read(consumer, 1)
        assert stopped.value.stopped
        await consumer.seek("times", 0, 9)
        assert [r.value for r in await read(consumer, 1)] == [b"9"]
    async with client.consumer("times", start="latest", reset="earliest") as late:
        await late.begin()
        waiting = asyncio.create_task(read(late, 1))
        async with client.producer() as producer:
            await producer.send("times", "new")
        assert [r.value for r in await waiting] == [b"new"]
        await late.seek("times", 0, 99)
        with pytest.raises(pulsemq.PartitionError) as told:
            await read(late, 1)
        assert not told.value.stopped
        assert [r.value for r in await read(late, 1)] == [b"0"]


async def test_topics(client: pulsemq.Client) -> None:
    await client.admin.create_topic("a", 2, config={"retention.ms": "1000"})
    await client.admin.create_topic("b", 1)
    await client.admin.alter_topic("a", partitions=3, config={"retention.ms": None})
    assert await client.admin.topics() == {"a": 3, "b": 1}
    await client.admin.delete_topic("a")
    assert await client.admin.topics() == {"b": 1}
    with pytest.raises(pulsemq.Refused, match="UNKNOWN_TOPIC"):
        await client.admin.delete_topic("a")


async def test_more_partitions(broker: Broker) -> None:
    """Every record of a partition that comes later is read, also by who began at the latest."""
    async with await pulsemq.connect(broker.address, metadata_age=0.1) as client:
        await client.admin.create_topic("grows", 1)
        consumer = client.consumer("grows", start="latest")
        await consumer.begin()
        await client.admin.alter_topic("grows", partitions=2)
        async with (
            await pulsemq.connect(broker.address) as other,  # which knows no older state
            other.producer() as producer,
        ):
            await producer.send("grows", b"first", partition=1)
        assert await read(consumer, 1) == [("grows", 1, 0, ANY, None, b"first", ())]


async def test_unreachable_broker(nobody: str) -> None:
    with pytest.raises(pulsemq.Unreachable, match=f"connection refused at {nobody}$"):
        await pulsemq.connect(nobody, timeout=2)


async def test_close(broker: Broker, client: pulsemq.Client) -> None:
    await client.admin.create_topic("end", 1)
    producer, consumer = client.producer(), client.consumer("end")
    await producer.send("end", b"1")
    broker.kill()
    lost = await producer.submit("end", b"2")
    with pytest.raises(pulsemq.SendsFailed, match="1 message: the producer was closed"):
        await producer.close(0.1)
    await producer.close()
    with pytest.raises(pulsemq.Closed):
        await lost
    with pytest.raises(pulsemq.Closed):
        await producer.send("end", b"3")
    await consumer.close()
    assert [r async for r in consumer] == []


async def test_fork(client: pulsemq.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    """A copy of the client in another process would wait for ever: it refuses at once."""
    producer = client.producer()
    monkeypatch.setattr("os.getpid", lambda: -1)
    with pytest.raises(pulsemq.Closed, match="after a fork"):
        await producer.send("t", b"")
    monkeypatch.undo()


async def test_killed_node_is_reported_as_down(broker: Broker) -> None:
    async with await pulsemq.connect(broker.address) as client:
        await client.admin.topics()
        broker.kill()
        (node,) = client._cluster.brokers
        with pytest.raises(pulsemq.Unreachable) as failure:
            await client._cluster.node("consume", node)
    assert str(failure.value) == f"node {node} is down (connection refused at {broker.address})"


async def test_a_wrong_advertised_address_is_named(client: pulsemq.Client, broker: Broker) -> None:
    await client.admin.topics()
    client._cluster.brokers[7] = client._cluster.brokers[1]
    with pytest.raises(pulsemq.Unreachable, match=f"node 1 at {broker.address}.*advertised-port"):
        await client._cluster.node("consume", 7)


async def test_an_idle_producer_learns_of_new_partitions_before_it_sends_an_id(
    client: pulsemq.Client, broker: Broker, topic: str
) -> None:
    async with await pulsemq.connect(broker.address, metadata_age=0.5) as idle:
        await idle.producer().send(topic, "v")
        await client.admin.alter_topic(topic, partitions=7, config={"dedup.window.ms": "1h"})
        assert (await client.producer().send(topic, "v", id="order-7")).partition != 0
        await asyncio.sleep(0.5)  # the metadata's age
        assert (await idle.producer().send(topic, "v", id="order-7")).duplicate
