"""Sending many messages in one call."""

import asyncio
import pickle
import random
from typing import Any

import pytest

import pulsemq
import pulsemq.sync
from pulsemq import BatchFailed, Message, Result
from pulsemq._partitioner import murmur2, murmur2_all, partition_for
from pulsemq.options import ProducerOptions
from pulsemq.testing import Broker


async def read(client: pulsemq.Client, topic: str, count: int) -> list[pulsemq.Record]:
    async with asyncio.timeout(60), client.consumer(topic) as consumer:
        return [await anext(consumer) for _ in range(count)]


@pytest.mark.parametrize(
    "options", [{}, {"batch_records": 70}, {"batch_bytes": 3000}, {"buffer_bytes": 5000}]
)
async def test_each_result_points_to_its_message(
    client: pulsemq.Client, topic: str, options: ProducerOptions
) -> None:
    await client.admin.create_topic(topic := topic + ".wide", 3)
    sizes = random.Random(1).choices([0, 60, 8179, 9000], [500, 100, 1, 1], k=2000)
    values: list[bytes | None] = [(b"%d" % i).ljust(size) for i, size in enumerate(sizes)]
    values[500:502] = None, b""
    messages: list[Any] = [*values]
    messages[::300] = [Message(v, key="k", headers={"h": "v"}, timestamp=7) for v in values[::300]]
    producer = client.producer(**options)
    results = await producer.send_batch(topic, messages)
    stored = {(r.partition, r.offset): r for r in await read(client, topic, len(values))}
    records = [stored.pop((r.partition, r.offset or 0)) for r in results]
    assert [r.value for r in records] == values
    for i, r in enumerate(records):
        expected = (None, (), False) if i % 300 else (b"k", (("h", b"v"),), True)
        assert (r.key, r.headers, r.timestamp == 7) == expected
    for partition in range(3):
        offsets = [r.offset for r in results if r.partition == partition]
        assert offsets == list(range(len(offsets)))
    assert producer._held == 0


def test_keys_have_the_same_hash_together_and_alone() -> None:
    rng = random.Random(1)
    keys = [rng.randbytes(rng.choice([*range(14), 255, 256, 301])) for _ in range(1000)]
    keys += [b"\xff" * 23] * 20 + [bytes(99)]
    assert murmur2_all(keys) == [murmur2(key) for key in keys]


@pytest.mark.parametrize(
    "options", [{}, {"batch_records": 70}, {"batch_bytes": 3000}, {"buffer_bytes": 5000}]
)
async def test_keyed_messages_keep_their_partition_and_order(
    client: pulsemq.Client, topic: str, options: ProducerOptions
) -> None:
    await client.admin.create_topic(topic := topic + ".wide", 5)
    producer = client.producer(**options)
    keys = [None if i % 701 == 0 else "é" if i % 997 == 0 else str(i) for i in range(2000)]
    messages = [Message(str(i), key=key) if key else str(i) for i, key in enumerate(keys)]
    together = await producer.submit_batch(topic, messages)
    alone = [await producer.submit(topic, str(i), key=key) for i, key in enumerate(keys, 2000)]
    results = await together + [await delivery for delivery in alone]
    stored = {(r.partition, r.offset): r for r in await read(client, topic, 4000)}
    ends = [0] * 5
    for i, (key, result) in enumerate(zip(keys * 2, results, strict=True)):
        record = stored[result.partition, ends[result.partition]]
        ends[result.partition] += 1
        assert (record.offset, record.value) == (result.offset, b"%d" % i)
        if key:
            assert (record.key, record.partition) == (key.encode(), partition_for(key.encode(), 5))
    assert producer._held == 0


async def test_calls_keep_their_order(client: pulsemq.Client, topic: str) -> None:
    producer = client.producer()
    await producer.submit(topic, "first")
    many = await producer.submit_batch(topic, (str(i) for i in range(20_000)))
    assert await producer.send_batch(topic, []) == []
    assert (await producer.send(topic, "last")).offset == 20_001
    assert await many == [Result(topic, 0, offset, "sync") for offset in range(1, 20_001)]


async def test_only_invalid_messages_fail(client: pulsemq.Client, topic: str) -> None:
    await client.admin.create_topic(
        topic := topic + ".small", 1, config={"max.message.bytes": "2000"}
    )
    producer = client.producer()
    with pytest.raises(BatchFailed, match="3 of 7 messages failed: BATCH_TOO_LARGE") as raised:
        await producer.send_batch(
            topic,
            ["a", "b", bytes(5000), "c", Message("", priority=9), Message("", partition=5), "d"],
        )
    results = pickle.loads(pickle.dumps(raised.value)).results
    outcomes = [r.offset if isinstance(r, Result) else type(r) for r in results]
    assert outcomes == [0, 1, pulsemq.Refused, 2, ValueError, pulsemq.Refused, 3]
    assert await producer.flush() == 3
    assert [r.value for r in await read(client, topic, 4)] == [b"a", b"b", b"c", b"d"]


async def test_full_buffer_fails_the_remainder(client: pulsemq.Client, topic: str) -> None:
    producer = client.producer(buffer_bytes=1000, when_full="refuse")
    with pytest.raises(BatchFailed) as raised:
        await producer.send_batch(topic, [bytes(100)] * 1000)
    kinds = [type(result) for result in raised.value.results]
    stored = (await producer.send(topic, "next")).offset
    assert stored
    assert kinds == [Result] * stored + [pulsemq.BufferFull] * (1000 - stored)


async def test_invalid_call_sends_nothing(client: pulsemq.Client, topic: str) -> None:
    producer = client.producer()
    wrong: Any
    for wrong in None, "text", b"bytes", {"key": "value"}, ["a", 7], ["a", Message(7)]:
        with pytest.raises(TypeError, match="has type"):
            await producer.submit_batch(topic, wrong)
    with pytest.raises(pulsemq.Refused, match="UNKNOWN_TOPIC"):
        await producer.submit_batch("nowhere", ["a"])
    assert (await producer.send(topic, "first")).offset == 0
    await producer.close()
    with pytest.raises(pulsemq.Closed):
        await producer.submit_batch(topic, ["a"])


async def test_typed_messages_with_attributes(client: pulsemq.Client, topic: str) -> None:
    producer = client.producer(topic, int)
    await producer.send(0, id="a")
    results = await producer.send_batch([1, Message(2, id="a"), 3, 4, Message(5, delay=600)])
    stored = {r.offset: r.decode(int) for r in await read(client, topic, 4)}
    assert [stored[r.offset or 0] for r in results[:4]] == [1, 0, 3, 4]
    assert results[1].duplicate
    assert results[4].scheduled


async def test_interceptors_see_every_message(shared_broker: Broker, topic: str) -> None:
    received = []

    class Marking(pulsemq.Interceptor):
        def on_send(self, topic: str, headers: list[pulsemq.Header]) -> None:
            headers.append(("mark", b""))

        def on_receive(self, record: pulsemq.Record, group: str | None) -> None:
            received.append(record.headers)

    async with await pulsemq.connect(shared_broker.address, interceptors=[Marking()]) as client:
        await client.producer().send_batch(topic, ["a"] * 5)
        worker = client.queue_consumer(topic, topic)
        await worker.ack_batch(await worker.poll_batch(5))
    assert received == [(("mark", b""),)] * 5


def test_blocking_calls_across_a_restart_and_a_close(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_topic("numbers", 1)
        typed, plain = client.producer("numbers", int), client.producer()
        assert [r.offset for r in typed.send_batch([0, 1])] == [0, 1]
        assert [r.offset for r in plain.send_batch("numbers", ["2"])] == [2]
        pending = typed.submit_batch(range(3, 20_000))
        broker.kill()
        unsent = plain.submit_batch("numbers", ["a", "b"])
        with pytest.raises(pulsemq.SendsFailed, match="2 messages"):
            plain.close(0)
        with pytest.raises(BatchFailed, match="2 of 2 messages failed: the producer was closed"):
            unsent.result(0)
        broker.start()
        assert typed.flush() == 0
        assert len(pending.result(0)) == 19_997
        assert typed.send(0).offset == 20_000
