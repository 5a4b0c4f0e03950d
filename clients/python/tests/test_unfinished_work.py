"""A commit, a seek or a truncation never finishes a message that the application has not."""

import asyncio
from contextlib import suppress

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from waiting import WAIT

import pulsemq.sync
from pulsemq import (
    Client,
    Code,
    GroupConsumer,
    PartitionError,
    Record,
    Refused,
    TransactionAborted,
    Unfinished,
)
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.shared import Truncation
from pulsemq._tasks import spawn
from pulsemq.testing import Broker


@pytest.mark.parametrize("closed", [False, True])
@pytest.mark.parametrize("how", ["break", "raise"])
def test_a_commit_after_a_loop_does_not_ack_its_message(how: str, closed: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 4)
        with suppress(KeyError):
            async for record in consumer:
                if record.offset == 2 and how == "raise":
                    raise KeyError
                if record.offset == 2:
                    break
                consumer.ack(record)
        if closed:
            await consumer.close()
        with pytest.raises(Unfinished, match="offset 2"):
            await consumer.commit()
        assert group.offsets == {0: 2}
        await consumer.commit()
        assert group.offsets == {0: 2}
        if not closed:
            assert (await anext(consumer)).offset == 2
            await consumer.commit()
            assert group.offsets == {0: 3}

    simulate(test)


def test_a_commit_after_a_blocking_loop_does_not_ack_its_message(
    shared_broker: Broker, topic: str
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send_batch(topic, ["v"] * 4)
        with client.group_consumer(topic, topic) as consumer:
            with suppress(KeyError):
                for record in consumer:
                    if record.offset == 2:
                        raise KeyError
                    consumer.ack(record)
            with pytest.raises(Unfinished, match="offset 2"):
                consumer.commit()
            assert client.admin.group_offsets(topic)[topic, 0].committed == 2


def test_an_ack_commits_what_a_handler_has_collected() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group, rows = Group(nodes), list[Record]()
        consumer = await group.join(client, 4, commit_interval=None)
        spawn(consumer.handle(rows.append))
        await asyncio.sleep(2)
        consumer.ack([rows[0], rows[1], rows[3]])
        await asyncio.sleep(2)
        assert group.offsets == {0: 2}
        consumer.ack(rows[2])
        await consumer.close()
        assert group.offsets == {0: 4}

    simulate(test)


def test_an_ack_in_a_handler_counts_in_manual_mode() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 4, commit_interval=None)
        spawn(consumer.handle(consumer.ack))
        await asyncio.sleep(2)
        assert group.offsets == {0: 4}

    simulate(test)


async def test_a_seek_does_not_let_a_transaction_skip_a_message(client: Client, topic: str) -> None:
    await client.producer().send_batch(topic, ["v"] * 3)
    consumer = client.group_consumer(topic, topic)
    records = await consumer.poll()
    with pytest.raises(TransactionAborted, match="offset 1 was not acked"):  # noqa: PT012
        async with client.transaction() as tx:
            tx.ack(records[0], consumer)
            tx.ack(records[2], consumer)
            await consumer.seek(topic, 0, 1)
    assert await asyncio.wait_for(consumer.poll(), WAIT) == records[1:]


async def replace_last_message(group: Group, consumer: GroupConsumer) -> None:
    """Truncate a log of two messages to one, and append another."""
    p, refusal = consumer._partitions["t", 0], Refused.of(Code.LOG_TRUNCATED, "")
    refusal.details.truncation = Truncation(1, 1)
    assert p.subscription
    p.subscription.remove(p, refusal)
    del group.logs.batches[0][1:]
    await asyncio.sleep(0.5)
    group.logs.append(0, b"new")
    await asyncio.sleep(0.5)


def test_an_ack_from_before_a_truncation_does_not_finish_another_message() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 2, commit_interval=None)
        old = [await anext(consumer) for _ in range(2)]
        await replace_last_message(group, consumer)
        with pytest.raises(PartitionError):
            await anext(consumer)
        new = await anext(consumer)
        assert (new.offset, new.value) == (1, b"new")
        consumer.ack(old)
        await asyncio.sleep(2)
        assert group.offsets == {0: 1}
        consumer.ack(new)
        await asyncio.sleep(2)
        assert group.offsets == {0: 2}

    simulate(test)


def test_a_call_from_before_a_truncation_does_not_finish_another_message() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(record: Record) -> None:
            seen.append(record.value)
            if record.value == b"new":
                await asyncio.sleep(20)
            else:
                await producer.submit("t", "v")

        group, producer, seen = Group(nodes), client.producer(), list[bytes | None]()
        nodes.delays[ProduceRequest] = 5
        consumer = await group.join(client, 2)
        spawn(consumer.handle(handler))
        await asyncio.sleep(1)
        await replace_last_message(group, consumer)
        await asyncio.sleep(15)
        assert (seen, group.offsets) == ([b"v", b"v", b"new"], {0: 1})
        await asyncio.sleep(10)
        assert group.offsets == {0: 2}

    simulate(test)
