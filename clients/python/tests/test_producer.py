"""The producer's fast path for messages that have only a value."""

import time
from dataclasses import dataclass

import pytest

import pulsemq
from pulsemq import _batch
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq.errors import BufferFull


@dataclass
class Clock:
    """Replaces the producer's clocks, so that a slow machine also takes the fast path."""

    microseconds: int = 0


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock, start = Clock(), time.monotonic()
    monkeypatch.setattr("pulsemq.producer.monotonic", lambda: start + clock.microseconds / 1e6)
    monkeypatch.setattr("pulsemq.producer.time_ns", lambda: 10**18 + clock.microseconds * 1000)
    return clock


async def test_mixed_messages_keep_their_order_and_timestamps(
    client: pulsemq.Client, topic: str, clock: Clock
) -> None:
    producer = client.producer(batch_records=150, batch_bytes=20_000)
    deliveries, expected = [], []
    for i in range(990):
        clock.microseconds += 7
        key, timestamp = b"k" if i % 97 == 0 else None, 5 if i % 301 == 0 else None
        value = None if i % 89 == 0 else b"%d" % i * (i // 10)
        deliveries.append(await producer.submit(topic, value, key=key, timestamp=timestamp))
        expected.append((timestamp or 10**12 + clock.microseconds // 1000, key, value))
    assert [(await delivery).offset for delivery in deliveries] == list(range(990))
    stored = await client._cluster.ask_partition(
        topic, 0, lambda topic_id: FetchRequest(topic_id, 0, -1, 0, -1, 0, 0, 0, 0), FetchResponse
    )
    batches = _batch.split(stored.batches)
    while expected:
        batch = next(batches).records(topic, 0)
        assert len(batch) <= 150
        assert sum(len(record.value or b"") for record in batch) < 20_000
        assert [record[3:6] for record in batch] == expected[: len(batch)]
        del expected[: len(batch)]


async def test_buffer_limit(client: pulsemq.Client, topic: str) -> None:
    producer = client.producer(buffer_bytes=5000, when_full="refuse")
    for _ in range(5):
        await producer.submit(topic, bytes(1000))
    with pytest.raises(BufferFull):
        await producer.submit(topic, bytes(1000))
    assert await producer.flush() == 0
    assert producer._held == 0
