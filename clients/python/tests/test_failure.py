"""What a worker reports when something goes wrong."""

import asyncio
import re
import uuid
from collections.abc import Callable
from typing import NoReturn

import pytest

import pulsemq
import pulsemq.sync
from pulsemq.testing import Broker


async def reason_of(client: pulsemq.Client, handler: Callable[[object], object]) -> str:
    """Fail a job in a new queue, and return the reason in its dead letter."""
    name = uuid.uuid4().hex
    await client.admin.create_queue(name, config={"queue.max.deliveries": "1"})
    await client.producer().send(name, "job")
    async with (
        asyncio.timeout(60),
        asyncio.TaskGroup() as tasks,
        client.queue_consumer(name, name) as worker,
    ):
        tasks.create_task(worker.handle(handler))
        record = await anext(client.consumer(f"{name}.dead"))
    return (dict(record.headers)["mq-reason"] or b"").decode()


async def test_an_exception_without_a_text(client: pulsemq.Client) -> None:
    class Broken(Exception):
        def __repr__(self) -> NoReturn:
            raise AttributeError

        __str__ = __repr__

    def fail(_: object) -> None:
        raise Broken

    assert (await reason_of(client, fail)).startswith("nacked: Broken\n")
    with pytest.raises(Broken):
        async with client.transaction() as tx:
            fail(tx)


async def test_stack_trace(client: pulsemq.Client, caplog: pytest.LogCaptureFixture) -> None:
    def render() -> None:
        raise KeyError("template")

    def mail(_: object) -> None:
        render()

    assert re.sub(r":\d+", "", await reason_of(client, mail)).splitlines() == [
        "nacked: KeyError('template')",
        "Stack trace:",
        "render (test_failure.py)",
        "mail (test_failure.py)",
    ]
    assert "in render" in caplog.text


async def test_a_long_error_leaves_room_for_whole_lines(client: pulsemq.Client) -> None:
    def step(job: object, left: int = 100) -> None:
        if not left:
            raise OSError("€" * 400)
        step(job, left - 1)

    pattern = r"nacked: OSError\('€{167}\nStack trace:(\nstep \(test_failure.py:\d+\)){19}"
    assert re.fullmatch(pattern, await reason_of(client, step))


def test_a_worker_warns_of_an_outage(
    mq_broker: Broker, mq_client: pulsemq.sync.Client, caplog: pytest.LogCaptureFixture
) -> None:
    mq_client.admin.create_queue("down", 1)
    mq_client.producer().send("down", "job")
    worker = mq_client.queue_consumer("down", "down")
    assert worker.poll(60)
    mq_broker.kill()
    assert any(worker.poll(0.05) or "retrying topic 'down'" in caplog.text for _ in range(1200))


async def test_a_late_send_is_logged(
    client: pulsemq.Client, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with client.transaction() as tx:
        pass
    with pytest.raises(pulsemq.Closed):
        await tx.send(topic, "late")
    assert "after its transaction ended" in caplog.text
