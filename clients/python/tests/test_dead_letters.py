"""Replaying and discarding dead letters, and looking up jobs."""

import asyncio
from functools import partial
from typing import Any
from unittest.mock import patch

import pytest

import pulsemq
from pulsemq import _dead_letters
from pulsemq._connection import Connection
from pulsemq._protocol.describe_queue_config import DescribeQueueConfigRequest
from pulsemq._transaction_names import Name
from pulsemq.errors import Code


@pytest.fixture
async def queue(client: pulsemq.Client, topic: str) -> str:
    """Return a queue with three dead letters."""
    name = f"{topic}-jobs"
    await client.admin.create_queue(name, 1, config={"dedup.window.ms": "1h"})
    async with asyncio.timeout(60), client.queue_consumer(name, name) as worker:
        dead = client.consumer(f"{name}.dead")
        for n in "012":
            await client.producer().send(
                name, n, key="k", headers={"h": n}, id=n if n == "1" else "", timestamp=7
            )
            job = await worker.poll()
            assert job
            await job.reject("bad")
            await anext(dead)
        # The queue learns afterward that the dead letters are stored.
        while any(p.dying for p in (await client.admin.describe_queue(name)).values()):
            pass
    return name


async def test_replay_and_discard(client: pulsemq.Client, queue: str) -> None:
    replay = partial(client.admin.replay_dead_letter, f"{queue}.dead", 0)
    discard = partial(client.admin.discard_dead_letter, f"{queue}.dead", 0)
    assert sorted(await asyncio.gather(replay(0), replay(0))) == [False, True]
    assert [await discard(0), await discard(1), await replay(1)] == [False, True, False]
    states = await client.admin.describe_dead_letters(f"{queue}.dead", 0)
    assert [(r.base_offset, r.state) for r in states.ranges] == [(0, 1), (1, 2)]
    assert await replay(1, again=True)

    async def receive(group: str, count: int) -> list[pulsemq.Record]:
        async with client.queue_consumer(group, queue) as worker:
            jobs: list[pulsemq.Record] = []
            while len(jobs) < count and (job := await worker.poll()):
                await job.ack()
                jobs.append(job.record)
            return jobs

    await client.admin.create_queue(queue, group=f"{queue}-other")
    await client.producer().send(queue, "end")
    async with asyncio.timeout(60):
        own, other = await receive(queue, 3), await receive(f"{queue}-other", 4)
    assert [r.value for r in own] == [b"0", b"1", b"end"]
    assert [r.value for r in other] == [b"0", b"1", b"2", b"end"]
    assert (own[1].key, own[1].timestamp) == (b"k", 7)
    assert dict(own[1].headers) == {"h": b"1", "mq-id": b"1", "mq-group": queue.encode()}


async def test_an_aborted_replay_is_repeated_with_its_mark(
    client: pulsemq.Client, queue: str
) -> None:
    mark, cluster = _dead_letters.mark, client._cluster
    with patch.object(_dead_letters, "mark") as marking:

        async def mark_and_abort(*arguments: Any) -> bool:
            marked = await mark(*arguments)
            if marking.call_count == 1:
                await Name(cluster, arguments[-1], 0, await cluster.any()).abort()
            return marked

        marking.side_effect = mark_and_abort
        assert await client.admin.replay_dead_letter(f"{queue}.dead", 0, 0)
    assert marking.call_count == 2
    assert not await client.admin.replay_dead_letter(f"{queue}.dead", 0, 0)


async def test_a_replay_that_would_go_astray_fails(client: pulsemq.Client, queue: str) -> None:
    replay = partial(client.admin.replay_dead_letter, f"{queue}.dead", 0)
    with pytest.raises(ValueError, match="offset is -1"):
        await replay(-1)
    with pytest.raises(pulsemq.Refused, match="has no message 0@3"):
        await replay(3)
    with pytest.raises(pulsemq.Refused, match="no valid dead-letter headers"):
        await client.admin.replay_dead_letter(queue, 0, 0)
    await client.admin.delete_group(queue)
    with pytest.raises(pulsemq.Refused, match="no longer consumes"):
        await replay(0)
    await client.admin.alter_topic(queue, config={"dead.letter.topic": None})
    with pytest.raises(pulsemq.Refused, match="does not use that dead-letter topic"):
        await replay(0)


async def test_a_consumer_groups_dead_letter(client: pulsemq.Client, queue: str) -> None:
    await client.admin.delete_group(queue)
    await client.admin.seek_group(queue, queue, {0: 3})
    assert not await client.admin.describe_queue(queue)
    assert await client.admin.replay_dead_letter(f"{queue}.dead", 0, 0)


async def test_a_groups_own_dead_letter_topic(client: pulsemq.Client, queue: str) -> None:
    await client.admin.alter_topic(queue, config={"dead.letter.topic": None})
    await client.admin.alter_queue(queue, {"dead.letter.topic": f"{queue}.dead"})
    assert await client.admin.replay_dead_letter(f"{queue}.dead", 0, 0)
    async with client.queue_consumer(queue, queue) as worker:
        assert await worker._has_dead_letter_topic(queue)
        await client.admin.alter_topic(queue, config={"dead.letter.topic": f"{queue}.dead"})
        await client.admin.alter_queue(queue, {"dead.letter.topic": ""})
        assert not await worker._has_dead_letter_topic(queue)


async def test_a_failed_lookup_of_the_groups_dead_letter_topic(
    client: pulsemq.Client, queue: str
) -> None:
    """The group may have turned the topic's setting off."""
    ask = Connection.ask

    def refuse(self: Connection, request: Any, *rest: Any, **options: Any) -> Any:
        if isinstance(request, DescribeQueueConfigRequest):
            raise pulsemq.Refused.of(Code.NOT_ALLOWED, "injected")
        return ask(self, request, *rest, **options)

    async with client.queue_consumer(queue, queue) as worker:
        with patch.object(Connection, "ask", refuse):
            assert not await worker._has_dead_letter_topic(queue)


async def test_find_job(client: pulsemq.Client, queue: str) -> None:
    find = partial(client.admin.find_job, queue)
    dead = await find(id="1")
    assert (dead.state, dead.offset, dead.attempts, dead.error) == ("dead", 1, 1, "bad")
    assert dead.dead_letter == (f"{queue}.dead", 0, 1)
    sent = await client.producer().send(queue, "v")
    assert (await find(sent.partition, sent.offset)).state == "ready"
    await client.producer().send(queue, "v", id="later", delay=600)
    later = await find(id="later")
    assert (later.state, later.offset, bool(later.until)) == ("scheduled", None, True)
    assert (await find(id="absent")).state == "unknown"
    with pytest.raises(ValueError, match="or an id"):
        await find(0)
