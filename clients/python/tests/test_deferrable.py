"""Acks that the broker may defer."""

from typing import Any

import pytest

import pulsemq.sync
from pulsemq import Client
from pulsemq._protocol.settle import SettleRequest
from pulsemq.testing import Broker


@pytest.fixture
def flags(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Record the deferrable field of each SETTLE."""
    seen: list[bool] = []

    def request(*fields: Any, **tagged: Any) -> SettleRequest:
        made = SettleRequest(*fields, **tagged)
        seen.append(made.deferrable)
        return made

    monkeypatch.setattr("pulsemq._settler.SettleRequest", request)
    return seen


@pytest.mark.parametrize("batches", [False, True])
def test_only_the_background_ack_of_a_blocking_loop_is_deferrable(
    shared_broker: Broker, topic: str, flags: list[bool], batches: bool
) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer(topic).send_batch([1, 2])
        worker = client.queue_consumer(topic, topic, prefetch=1, ack_timeout=600)
        loop = iter(worker)
        if batches:
            worker.ack_batch([next(loop)], wait=False)
        else:
            next(loop).ack(wait=False)
        worker.ack_batch([next(loop)])
        assert flags == [True, False]


async def test_a_closing_worker_does_not_defer_its_last_ack(
    client: Client, topic: str, flags: list[bool]
) -> None:
    await client.producer(topic).send_batch([1])
    worker = client.queue_consumer(topic, topic, ack_timeout=600)
    async for job in worker:
        worker._begin_closing(30)
        job.ack(wait=False)
    await worker.close()
    assert flags == [False]
