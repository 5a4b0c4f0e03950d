"""An unexpected exception in a consumer's background task reaches the application."""

import asyncio
from typing import Any

import pytest
from waiting import WAIT

import pulsemq
from pulsemq._connection import Connection
from pulsemq._delivering import Delivering
from pulsemq._fetcher import Fetcher
from pulsemq._leasing import LeasedPartition
from pulsemq._member import Member
from pulsemq._protocol.settle import SettleRequest
from pulsemq.consumer import Consumer
from pulsemq.group import GroupConsumer
from pulsemq.queue import QueueConsumer

READING = [(Fetcher, "_pull"), (Delivering, "_send_change"), (Delivering, "_refresh_metadata")]
MEMBERSHIP = [(Member, "_renew"), (Member, "_beat")]
GROUP = [*READING, *MEMBERSHIP, (GroupConsumer, "_apply"), (GroupConsumer, "_commit_often")]
QUEUE = [
    *MEMBERSHIP,
    (Member, "_apply_all"),
    (QueueConsumer, "_tick"),
    (LeasedPartition, "_lease"),
]


async def crash(*_: object) -> None:
    raise ZeroDivisionError("a bug")


async def expect_failure(consumer: Any, call: str) -> None:
    async with asyncio.timeout(WAIT), consumer:
        for _ in range(2):  # the failure is permanent
            with pytest.raises(pulsemq.Error, match=r"background task .*a bug") as caught:
                await (consumer.handle(print) if call == "handle" else consumer.poll())
            assert isinstance(caught.value.__cause__, ZeroDivisionError)
            assert not caught.value.temporary


@pytest.mark.parametrize(("owner", "method"), [*READING, (Consumer, "_grow")])
async def test_consumer(
    client: pulsemq.Client, topic: str, monkeypatch: pytest.MonkeyPatch, owner: type, method: str
) -> None:
    monkeypatch.setattr(owner, method, crash)
    await expect_failure(client.consumer(topic), "poll")


@pytest.mark.parametrize("call", ["handle", "poll"])
@pytest.mark.parametrize(("owner", "method"), GROUP)
async def test_group(
    client: pulsemq.Client,
    topic: str,
    monkeypatch: pytest.MonkeyPatch,
    owner: type,
    method: str,
    call: str,
) -> None:
    monkeypatch.setattr(owner, method, crash)
    await expect_failure(client.group_consumer(topic, topic), call)


@pytest.mark.parametrize("call", ["handle", "poll"])
@pytest.mark.parametrize(("owner", "method"), QUEUE)
async def test_queue(
    client: pulsemq.Client,
    topic: str,
    monkeypatch: pytest.MonkeyPatch,
    owner: type,
    method: str,
    call: str,
) -> None:
    monkeypatch.setattr(owner, method, crash)
    await expect_failure(client.queue_consumer(topic, topic), call)


async def test_awaited_ack(
    client: pulsemq.Client, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    ask = Connection.ask

    def ask_or_crash(live: Connection, request: Any, *rest: Any, **options: Any) -> Any:
        if isinstance(request, SettleRequest):
            raise ZeroDivisionError("a bug")
        return ask(live, request, *rest, **options)

    monkeypatch.setattr(Connection, "ask", ask_or_crash)
    await client.producer().send(topic, "v")
    worker = client.queue_consumer(topic, topic)
    async with asyncio.timeout(WAIT):
        job = await worker.poll()
        assert job
        with pytest.raises(pulsemq.Error, match="a bug"):
            await job.ack()
    await expect_failure(worker, "poll")
