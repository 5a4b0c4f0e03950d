"""Closing after a loop has failed while its generator is still referenced."""

from __future__ import annotations

import inspect
from contextlib import closing, nullcontext, suppress
from typing import Any

import pytest

import pulsemq
import pulsemq.sync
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
