"""Polls, loops and handlers that take turns on one group consumer."""

import asyncio

import pytest
from scripted_group import Group
from simulation import Nodes, simulate

import pulsemq.sync
from pulsemq import Client, GroupConsumer, Record, Unfinished
from pulsemq.testing import Broker

READS = ["poll", "break", "raise", "handle"]


def fail(record: Record) -> None:
    raise LookupError(record.offset)


async def read(consumer: GroupConsumer, how: str) -> int:
    """Read one message, and return its offset. Nothing finishes it."""
    if how == "poll":
        return (await consumer.poll(1))[0].offset
    try:
        if how == "handle":
            await consumer.handle(fail)
        async for record in consumer:
            if how == "raise":
                fail(record)
            break
    except LookupError as e:
        return int(e.args[0])
    return record.offset


def read_blocking(consumer: pulsemq.sync.GroupConsumer, how: str) -> int:
    if how == "poll":
        return consumer.poll(1)[0].offset
    try:
        if how == "handle":
            consumer.handle(fail)
        for record in consumer:
            if how == "raise":
                fail(record)
            break
    except LookupError as e:
        return int(e.args[0])
    return record.offset


@pytest.mark.parametrize("second", READS)
@pytest.mark.parametrize("first", READS)
def test_an_unacked_message_is_repeated(first: str, second: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        async with await group.join(client, 4) as consumer:
            assert await read(consumer, first) == 0
            if first == "poll":
                with pytest.raises(Unfinished):
                    await read(consumer, second)
            assert await read(consumer, second) == 0
        assert group.offsets == {0: 0}

    simulate(test)


@pytest.mark.parametrize("second", READS)
@pytest.mark.parametrize("first", READS)
def test_an_unacked_message_is_repeated_when_blocking(
    shared_broker: Broker, topic: str, first: str, second: str
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send_all(topic, [(None, "v")] * 4)
        with client.group_consumer(topic, topic) as consumer:
            assert read_blocking(consumer, first) == 0
            if first == "poll":
                with pytest.raises(Unfinished):
                    read_blocking(consumer, second)
            assert read_blocking(consumer, second) == 0
        assert next(client.group_consumer(topic, topic)).offset == 0


def test_two_tasks_cannot_read_from_one_group_consumer() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 0)
        first = asyncio.create_task(consumer.poll())
        await asyncio.sleep(1)
        with pytest.raises(pulsemq.Error, match="one group consumer for each"):
            await consumer.poll()
        first.cancel()
        group.logs.append(0)
        assert len(await consumer.poll()) == 1

    simulate(test)
