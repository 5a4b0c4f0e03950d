"""Only an ack finishes a message of a loop or a poll."""

import asyncio
import gc
import pickle
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest.mock import patch

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from test_leader_moves import push, start_worker
from waiting import WAIT, eventually, wait_for_commit

import pulsemq.sync
from pulsemq import Client, Code, Error, Refused, TransactionAborted, Unfinished
from pulsemq._loop import Loop
from pulsemq._protocol.settle import SettleRequest
from pulsemq.testing import Broker


@pytest.mark.parametrize("interval", [1, None])
@pytest.mark.parametrize("forgotten", [0, 1, 2, 57])
async def test_a_loop_never_commits_past_a_forgotten_ack(
    client: Client, topic: str, interval: float | None, forgotten: int
) -> None:
    await client.producer().send_batch(topic, ["v"] * 100)
    consumer = client.group_consumer(topic, topic, commit_interval=interval)
    async with asyncio.timeout(WAIT), consumer:
        for offset in range(100 if interval is None else forgotten + 1):
            record = await anext(consumer)
            assert record.offset == offset
            if offset != forgotten:
                consumer.ack(record)
        if interval:
            with pytest.raises(Unfinished, match=r"Add consumer\.ack\(record\)") as raised:
                await anext(consumer)
            error = pickle.loads(pickle.dumps(raised.value))
            assert (error.topic, error.offset, error.temporary) == (topic, forgotten, False)
    assert (await client.admin.group_offsets(topic))[topic, 0].committed == forgotten


def test_an_ack_from_before_a_rewind_does_not_finish_the_redelivery() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 1)
        records = await consumer.poll()
        with pytest.raises(Unfinished):
            await consumer.poll()
        polling = asyncio.create_task(consumer.poll())
        await asyncio.sleep(0)
        consumer.ack(records)
        assert await polling == records
        with pytest.raises(Unfinished):
            await consumer.poll()

    simulate(test)


def test_a_loop_tracks_the_first_message_after_a_seek() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 5)
        consumer.ack(await anext(consumer))
        record = await anext(consumer)
        await consumer.seek("t", 0, 0)
        consumer.ack(record)
        await asyncio.sleep(0.0015)  # the messages arrive again before the loop's turn ends
        assert consumer._partitions["t", 0].chunks
        assert (await anext(consumer)).offset == 0
        with pytest.raises(Unfinished):
            await anext(consumer)

    simulate(test)


def test_a_loop_tracks_the_leader_epoch_across_batches() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 0)
        for epoch in 1, 1, 1, 1, 2, 2:
            group.logs.append(0, b"v", epoch)
        for _ in range(5):
            consumer.ack(await anext(consumer))
        await anext(consumer)
        p = consumer._partitions["t", 0]
        assert p.processed == 5
        assert p.processed_epoch in (2, -1)  # the old epoch would look like a truncation

    simulate(test)


def test_reads_back_off_after_the_second_unfinished() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def forget_an_ack() -> int:
            """Return how many milliseconds the read took."""
            nodes.reset_log()
            await anext(consumer)
            with pytest.raises(Unfinished):
                await anext(consumer)
            return nodes.ms

        consumer = await Group(nodes).join(client, 3)
        await asyncio.sleep(0.1)
        waits = [await forget_an_ack() for _ in range(10)]
        assert max(waits[:2]) < 10 <= waits[2] <= 25
        assert 500 <= waits[-1] <= 1000
        consumer.ack(await anext(consumer))
        assert max([await forget_an_ack() for _ in range(2)]) < 10

    simulate(test)


def test_an_ack_copies_its_list() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        group = Group(nodes)
        consumer = await group.join(client, 3)
        records = await consumer.poll()
        last = records.pop()
        consumer.ack(records)
        records.append(last)
        await consumer.close()
        assert group.offsets == {0: 2}

    simulate(test)


@pytest.mark.parametrize("argument", [None, 17, "text", [b"value"]])
async def test_ack_takes_only_records(client: Client, argument: Any) -> None:
    with pytest.raises(TypeError, match="ack takes a record"):
        client.group_consumer("g", "t").ack(argument)


def test_threads_ack_without_calling_the_event_loop(shared_broker: Broker, topic: str) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send_batch(topic, ["v"] * 1000)
        consumer = client.group_consumer(topic, topic, commit_interval=None)
        records = [next(consumer) for _ in range(1000)]
        worker = client.queue_consumer("q" + topic, topic)
        jobs = worker.poll_batch(1000, WAIT)
        with patch.object(Loop, "post") as post, ThreadPoolExecutor(4) as pool:
            list(pool.map(consumer.ack, reversed(records)))
            list(pool.map(lambda job: job.ack(wait=False), jobs))
        assert not post.called
        admin = client.admin
        eventually(lambda: admin.group_offsets(topic).get((topic, 0)) == (1000, 0), "a commit")
        eventually(
            lambda: admin.describe_queue("q" + topic)[topic, 0].low_offset == len(jobs), "the acks"
        )


async def test_a_transaction_needs_every_message(client: Client, topic: str) -> None:
    await client.producer().send_batch(topic, ["v"] * 3)
    consumer = client.group_consumer(topic, topic)

    async def ack(records: list[pulsemq.Record]) -> None:
        async with client.transaction() as tx:
            for record in records:
                tx.ack(record, consumer)
            if len(records) == 3:
                raise KeyError

    records = await consumer.poll()
    with pytest.raises(KeyError):
        await ack(records)
    with pytest.raises(TransactionAborted) as aborted:  # the abort has opened the others again
        await ack(records[2:])
    assert isinstance(aborted.value.__cause__, Unfinished)
    assert await consumer.poll() == records
    consumer.ack(records[0])
    with pytest.raises(TransactionAborted, match="already acked"):
        await ack(records[:1])
    await ack(await consumer.poll())
    await wait_for_commit(client, topic, 3)


@pytest.mark.parametrize("batches", [False, True])
async def test_a_workers_loop_nacks_an_unsettled_job(
    client: Client, topic: str, batches: bool
) -> None:
    await client.producer().send(topic, "v")
    async with asyncio.timeout(WAIT), client.queue_consumer(topic, topic) as worker:
        with pytest.raises(Unfinished, match="ack_batch" if batches else r"job\.ack\(wait=False"):
            _ = [taken async for taken in (worker.batches(2) if batches else worker)]
        async for job in worker:
            assert job.attempt == 2
            await job.ack()
            break


@pytest.mark.parametrize("batches", [False, True])
def test_a_blocking_loop_nacks_an_unsettled_job(
    shared_broker: Broker, topic: str, batches: bool
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send(topic, "v")
        worker = client.queue_consumer(topic, topic)
        with pytest.raises(Unfinished, match="offset 0 was not acked"):
            list(worker.batches(2) if batches else worker)
        for job in worker:
            assert job.attempt == 2
            job.ack(wait=False)
            with pytest.raises(Error, match="already settled"):
                job.nack()
            break
        worker.close()
        assert client.admin.describe_queue(topic)[topic, 0].low_offset == 1


def test_a_repeated_outcome_is_sent_once_and_an_invalid_one_never() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes)
        push(nodes)
        job = await polling
        for call, seconds in (job.nack, -1), (job.nack, 8 * 86400), (job.extend, 0.01):
            with pytest.raises(ValueError, match="it must be"):
                call(seconds)
        await job.nack()
        await job.nack()
        job.ack(wait=False)
        with pytest.raises(Error, match="already settled"):
            job.ack()
        await asyncio.sleep(1)
        assert len(nodes.sent(SettleRequest)) == 1

    simulate(test)


@pytest.mark.parametrize("wait", [False, True])
def test_a_failed_ack_is_logged_unless_it_is_awaited(
    wait: Any, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes)
        nodes.handlers[SettleRequest] = lambda *_: Refused.of(Code.LEASE_LOST, "")
        push(nodes)
        (await polling).ack(wait=wait)
        await asyncio.sleep(1)

    simulate(test)
    gc.collect()
    assert "LEASE_LOST" in caplog.text
