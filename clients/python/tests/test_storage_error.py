"""Consumers warn of an object that is missing from tiered storage, and skip nothing."""

import asyncio
from pathlib import Path

import pytest

import pulsemq
from pulsemq.testing import Broker

TIERED = {"remote.storage.enable": "true", "local.retention.bytes": "0"}


@pytest.mark.parametrize("kind", ["stream", "queue"])
async def test_missing_object(kind: str, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with Broker(f"remote.url={tmp_path}", "storage.retention-interval=100ms") as broker:
        async with asyncio.timeout(120), await pulsemq.connect(broker.address) as client:
            await client.admin.create_topic("t", 1, config=TIERED)
            async with client.producer() as producer:
                for _ in range(20):  # more than one object
                    await producer.submit("t", bytes(900_000))
            while not (objects := sorted(tmp_path.glob("*/partitions/*/data/*"))):  # noqa: ASYNC110, ASYNC240
                await asyncio.sleep(0.05)
            hidden = objects[0].rename(tmp_path / "hidden")

            async def first_offset(group: str) -> int:
                if kind == "stream":
                    async with client.group_consumer(group, "t") as consumer:
                        return (await anext(consumer)).offset
                async with client.queue_consumer(group, "t") as queue:
                    job = await queue.poll()
                    assert job
                    await job.ack()
                    return job.record.offset

            # Reads succeed until the broker has deleted its local copy.
            groups = 0
            reading = asyncio.create_task(first_offset("g"))
            while "STORAGE_ERROR" not in caplog.text:
                if (await asyncio.wait([reading], timeout=0.05))[0]:
                    assert await reading == 0
                    groups += 1
                    reading = asyncio.create_task(first_offset(f"g{groups}"))
            hidden.rename(objects[0])
            assert await reading == 0
            assert caplog.text.count("retrying topic 't' partition 0") == 1
