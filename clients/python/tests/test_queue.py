"""What the conformance kit does not reach of queue consumers: handle, and leaving a loop."""

import asyncio

import pytest

import pulsemq
from pulsemq._create_queue import complete, topic_exists


async def test_handle(client: pulsemq.Client, topic: str) -> None:
    """Three are worked on at a time, and what a handler raises at comes again."""
    async with client.producer() as producer:
        for i in range(3):
            await producer.submit(topic, str(i))
    together, done = asyncio.Barrier(3), asyncio.Queue[tuple[bytes | None, int]]()

    async def handler(message: pulsemq.QueueMessage) -> None:
        if message.attempt == 1:
            await together.wait()
            if message.value == b"1":
                raise OSError("busy")
        done.put_nowait((message.value, message.attempt))

    async with asyncio.timeout(60), client.queue_consumer(topic, topic, concurrency=3) as queue:
        handling = asyncio.create_task(queue.handle(handler))
        assert {await done.get() for _ in range(3)} == {(b"0", 1), (b"1", 2), (b"2", 1)}
    await handling
    assert (await client.admin.describe_queue(topic))[topic, 0].low_offset == 3


async def test_break_from_loop(client: pulsemq.Client, topic: str) -> None:
    await client.producer().send(topic, "one")
    for attempt in (1, 2):
        queue = client.queue_consumer(topic, topic)
        async with asyncio.timeout(60):
            async for message in queue:
                assert message.attempt == attempt
                break
            await queue.close(600)


async def test_cancel_counts_no_attempt(client: pulsemq.Client, topic: str) -> None:
    await client.producer().send(topic, "long")
    attempts = asyncio.Queue[int]()

    async def handler(message: pulsemq.QueueMessage) -> None:
        attempts.put_nowait(message.attempt)
        await asyncio.Future()

    for _ in range(5):
        async with asyncio.timeout(60), client.queue_consumer(topic, topic) as queue:
            handling = asyncio.create_task(queue.handle(handler))
            assert await attempts.get() == 1
            handling.cancel()
            await asyncio.wait([handling])


async def test_plain_handler_and_canceled_subtask(client: pulsemq.Client, topic: str) -> None:
    await client.producer().send(topic, "one")
    attempts = asyncio.Queue[int]()

    def handler(message: pulsemq.QueueMessage) -> object:
        attempts.put_nowait(message.attempt)
        subtask = asyncio.Future[None]()
        subtask.cancel()
        return subtask if message.attempt == 1 else None

    async with asyncio.timeout(60), client.queue_consumer(topic, topic) as queue:
        handling = asyncio.create_task(queue.handle(handler))
        assert [await attempts.get(), await attempts.get()] == [1, 2]
    await handling
    assert (await client.admin.describe_queue(topic))[topic, 0].low_offset == 1


async def test_create_queue_leaves_no_topic_if_its_group_is_not_listed(
    client: pulsemq.Client,
) -> None:
    with pytest.raises(pulsemq.Refused, match=r"not in the queue\.groups setting"):
        await client.admin.create_queue("unlisted", config={"queue.groups": "a, b"})
    for name in ("unlisted", "unlisted.dead"):
        with pytest.raises(pulsemq.Refused, match="UNKNOWN_TOPIC"):
            await client.admin.describe_topic(name)
    await client.admin.create_queue("unlisted", group="b", config={"queue.groups": "a, b"})


async def test_create_queue_adds_no_dead_letter_topic_to_a_mirror(client: pulsemq.Client) -> None:
    await client.admin.create_topic("copy", 1, config={"mirror": "true"})
    await complete(client.admin, "copy", 0, 0, {}, update=False)
    with pytest.raises(pulsemq.Refused, match=r"TOPIC_EXISTS.*dead\.letter\.topic"):
        await client.admin.create_queue("copy", config={"dead.letter.topic": "copy.dead"})
    assert not await topic_exists(client.admin, "copy.dead")


async def test_create_queue_rejects_or_applies_a_changed_setting(client: pulsemq.Client) -> None:
    config = {
        "queue.backoff.ms": "60000ms, 1h30m, 90m",
        "retention.bytes": "1024MB",
        "retention.ms": "unlimited",
        "flush.ms": "5000us",
        "queue.groups": "policy, other",
    }
    await client.admin.create_queue("policy", 1, config=config)
    config["queue.max.deliveries"] = "3"
    with pytest.raises(pulsemq.Refused, match=r"^TOPIC_EXISTS: .*'10', not '3'; pass update=True"):
        await client.admin.create_queue("policy", config=config)
    with pytest.raises(pulsemq.Refused, match=r"exists: partitions is 1, not 2$"):
        await client.admin.create_queue("policy", 2, config=config, update=True)
    await client.admin.create_queue("policy", config={"queue.max.deliveries": "10"})
    await client.admin.create_queue("policy", config=config, update=True)
    await client.admin.create_queue("policy", config=config)
    await client.admin.create_queue("policy", config={"retention.unfinished": "reject-producers"})


@pytest.mark.parametrize("suffix", [None, ".failed", ""])
async def test_create_queue_adds_a_missing_dead_letter_topic(
    client: pulsemq.Client, topic: str, suffix: str | None
) -> None:
    dead = f"{topic}.dead" if suffix is None else suffix and topic + suffix
    config = {} if suffix is None else {"dead.letter.topic": dead}
    with pytest.raises(pulsemq.Refused, match="INVALID_CONFIG"):
        await client.admin.create_queue(topic, config=config | {"durability": "x"}, update=True)
    assert dead not in await client.admin.topics()
    await client.admin.create_queue(topic, config=config)
    settings = {c.key: c.value for c in (await client.admin.describe_topic(topic)).configs}
    assert settings["dead.letter.topic"] == dead
    assert (dead in await client.admin.topics()) == bool(dead)


async def test_close_counts_the_attempt_of_a_polled_job(client: pulsemq.Client, topic: str) -> None:
    """The job may have raised the exception that closes the worker."""
    await client.producer().send(topic, "poison")
    for attempt in (1, 2):
        worker = client.queue_consumer(topic, topic)
        job = await worker.poll()
        assert job
        assert job.attempt == attempt
        await worker.close(0)


async def test_a_queue_group_seeks_only_in_its_topics(client: pulsemq.Client, topic: str) -> None:
    await client.admin.create_queue(group := topic + ".queue", 2)
    await client.admin.seek_group(group, group, {1: 0})
    with pytest.raises(pulsemq.Refused, match=r"INVALID_REQUEST.*does not consume"):
        await client.admin.seek_group(group, topic, {0: 0})
