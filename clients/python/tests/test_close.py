"""Closing while loops, reads and callbacks are still active."""

import asyncio
import inspect
from contextlib import closing, nullcontext, suppress
from typing import Any

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from test_leader_moves import serve_group

import pulsemq
import pulsemq.sync
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq.testing import Broker


class Poison(Exception):
    pass


@pytest.mark.parametrize("batches", [True, False])
@pytest.mark.parametrize("closer", ["worker", "client"])
async def test_async_exception_counts(
    shared_broker: Broker, client: pulsemq.Client, topic: str, closer: str, batches: bool
) -> None:
    await client.producer().send(topic, "poison")
    with suppress(Poison):
        async with await pulsemq.connect(shared_broker.address) as failing:
            worker = failing.queue_consumer(topic, topic)
            async with worker if closer == "worker" else nullcontext():
                loop = worker.batches(10) if batches else aiter(worker)
                async for _ in loop:
                    raise Poison
    job = await client.queue_consumer(topic, topic).poll()
    assert job
    assert job.attempt == 2


@pytest.mark.parametrize("batches", [True, False])
@pytest.mark.parametrize("closer", ["worker", "client", "finally", "exit"])
async def test_blocking_exception_counts(
    shared_broker: Broker, client: pulsemq.Client, topic: str, closer: str, batches: bool
) -> None:
    await client.producer().send(topic, "poison")
    failing = pulsemq.sync.connect(shared_broker.address)
    with suppress(Poison, SystemExit), closing(failing) if closer == "finally" else failing:
        worker = failing.queue_consumer(topic, topic)
        with worker if closer == "worker" else nullcontext():
            loop = worker.batches(10) if batches else iter(worker)
            for _ in loop:
                raise SystemExit if closer == "exit" else Poison
    job = await client.queue_consumer(topic, topic).poll()
    assert job
    assert job.attempt == 2


@pytest.mark.parametrize("api", [pulsemq, pulsemq.sync])
def test_default_flush_timeout(api: Any) -> None:
    for kind in (api.Client, api.Producer, api.TypedProducer):
        assert inspect.signature(kind.close).parameters["timeout"].default == 30


def test_a_revoke_callback_can_send_while_the_client_closes() -> None:
    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        async def send(_: object) -> None:
            await producer.submit("t", "state")

        serve_group(nodes)
        producer = client.producer()
        await client.group_consumer("g", "t", on_revoked=send).poll()
        await client.close()
        assert len(nodes.sent(ProduceRequest)) == 1

    simulate(test)


def test_close_ends_a_read_that_is_still_starting() -> None:
    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        nodes.handlers[MetadataRequest] = lambda *_: None
        consumer = client.consumer("t")
        polling = asyncio.create_task(consumer.poll())
        await asyncio.sleep(1)
        await consumer.close()
        assert await polling == []

    simulate(test)


def test_an_ack_after_the_close_warns(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 3)
        async for record in consumer:
            await consumer.close()
            consumer.ack(record)
        assert caplog.text.count("acked after its consumer was closed") == 1

    simulate(test)
