"""Loops that ask for the next message before the previous one is processed."""

import asyncio
import gc

import pytest
from simulation import Nodes, simulate
from test_leader_moves import push, serve_group, start_worker

import pulsemq.sync
from pulsemq import Client, Code, Error, Refused
from pulsemq._protocol.settle import SettleRequest
from pulsemq.testing import Broker


@pytest.mark.parametrize("batches", [False, True])
async def test_using_a_job_after_its_loop_acked_it(
    client: Client, topic: str, caplog: pytest.LogCaptureFixture, batches: bool
) -> None:
    await client.producer(topic).send_batch([1, 2])
    worker = client.queue_consumer(topic, topic)
    loop = (jobs[0] async for jobs in worker.batches(1)) if batches else aiter(worker)
    first, second = await anext(loop), await anext(loop)
    second.decode(int)
    assert "moved on" not in caplog.text
    assert first.decode(int) == first.decode(int)
    assert caplog.text.count("moved on") == 1
    with pytest.raises(Error, match="use poll and ack"):
        first.nack()


def test_the_blocking_loop_reports_it_too(shared_broker: Broker, topic: str) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer(topic).send_batch([1, 2])
        loop = iter(client.queue_consumer(topic, topic))
        first, second = next(loop), next(loop)
        assert not second.lost
        with pytest.raises(Error, match="use poll and ack"):
            first.nack()


def test_two_tasks_cannot_read_from_one_group_consumer() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        consumer = client.group_consumer("g", "t")
        first = asyncio.create_task(consumer.poll())
        await asyncio.sleep(0)
        with pytest.raises(Error, match="one group consumer for each"):
            await consumer.poll()
        first.cancel()
        assert len(await consumer.poll()) == 1

    simulate(test)


def test_a_failed_outcome_is_logged_unless_it_is_awaited(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes)
        nodes.handlers[SettleRequest] = lambda *_: Refused.of(Code.LEASE_LOST, "")
        push(nodes)
        (await polling).nack()
        await asyncio.sleep(1)

    simulate(test)
    gc.collect()
    assert "LEASE_LOST" in caplog.text
