"""Polls, loops and handlers that take turns on one group consumer."""

import pytest
from scripted_group import Group
from simulation import Nodes, simulate

import pulsemq.sync
from pulsemq import Client, GroupConsumer, Record
from pulsemq.testing import Broker

READS = ["poll", "break", "raise", "handle"]


def next_offset(first: str, second: str) -> int:
    """A new loop repeats what was read last. Only a poll finishes the message of an exited loop."""
    return int((first, second) == ("poll", "handle") or (second == "poll" and first != "handle"))


def fail(record: Record) -> None:
    raise LookupError(record.offset)


async def read(consumer: GroupConsumer, how: str) -> int:
    """Read one message, and return its offset. Loops and handlers don't finish it."""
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
async def test_only_an_unfinished_message_is_repeated(
    client: Client, topic: str, first: str, second: str
) -> None:
    await client.producer().send_batch(topic, ["v"] * 4)
    finished = next_offset(first, second)
    async with client.group_consumer(topic, topic) as consumer:
        assert [await read(consumer, first), await read(consumer, second)] == [0, finished]
    assert (await anext(client.group_consumer(topic, topic))).offset == finished


@pytest.mark.parametrize("second", READS)
@pytest.mark.parametrize("first", READS)
def test_only_an_unfinished_message_is_repeated_when_blocking(
    shared_broker: Broker, topic: str, first: str, second: str
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send_all(topic, [(None, "v")] * 4)
        finished = next_offset(first, second)
        with client.group_consumer(topic, topic) as consumer:
            assert [read_blocking(consumer, how) for how in (first, second)] == [0, finished]
        assert next(client.group_consumer(topic, topic)).offset == finished


def test_a_loop_that_also_polls_repeats_its_unfinished_message() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 6)
        async for record in consumer:
            if record.offset == 2:
                break
            assert await read(consumer, "poll") == 1
        assert await read(consumer, "break") == 2

    simulate(test)


@pytest.mark.parametrize("commits", [False, True])
def test_a_loop_repeats_a_poll_with_a_warning_unless_it_was_committed(
    caplog: pytest.LogCaptureFixture, *, commits: bool
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 6)
        assert await read(consumer, "poll") == 0
        if commits:
            await consumer.commit()
        assert await read(consumer, "break") == int(commits)
        assert ("call commit() before the loop" in caplog.text) != commits

    simulate(test)
