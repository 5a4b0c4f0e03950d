"""A hung handler doesn't stop its worker, and a stuck worker takes no jobs."""

import asyncio
import threading
from contextlib import suppress
from queue import SimpleQueue

import pytest
from simulation import Nodes, simulate
from test_leader_moves import push, serve_group

import pulsemq.sync
from pulsemq import Client, QueueMessage
from pulsemq._protocol.lease import LeaseRequest
from pulsemq._protocol.settle import Settlement, SettleRequest
from pulsemq.errors import Disconnected
from pulsemq.worker import Worker


def outcomes(nodes: Nodes) -> list[int]:
    ranges = [r for sent in nodes.sent(SettleRequest) for r in sent.request.ranges]
    return [r.outcome for r in ranges if r.outcome != Settlement.EXTEND]


def credit(nodes: Nodes) -> int:
    return sum(sent.request.credit_records for sent in nodes.sent(LeaseRequest))


@pytest.mark.parametrize("swallows", [False, True])
def test_a_hung_handler_is_canceled(swallows: bool, caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        seconds = [100, 1]

        async def handler(_: QueueMessage) -> None:
            with suppress(*[asyncio.CancelledError] * swallows):
                await asyncio.sleep(seconds.pop(0))

        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=3)
        handling = asyncio.create_task(worker.handle(handler))
        for _ in range(2):
            await asyncio.sleep(0.1)
            push(nodes, lease_ms=1000)
            await asyncio.sleep(4.5)
        assert outcomes(nodes) == [Settlement.NACK, Settlement.ACK]
        assert caplog.text.count("canceling a handler") == 1
        await worker.close()
        await handling

    simulate(test)


def test_a_handler_that_has_acked_its_job_is_not_canceled() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        finished = asyncio.Event()

        async def handler(job: QueueMessage) -> None:
            await job.ack()
            await asyncio.sleep(5)
            finished.set()

        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=3)
        handling = asyncio.create_task(worker.handle(handler))
        await asyncio.sleep(0.1)
        push(nodes, lease_ms=1000)
        await asyncio.wait_for(finished.wait(), 10)
        await worker.close()
        await handling

    simulate(test)


@pytest.mark.parametrize(("seconds", "outcome"), [(9, Settlement.ACK), (100, Settlement.NACK)])
def test_an_explicit_extension_delays_the_cancellation(seconds: float, outcome: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        async def handler(job: QueueMessage) -> None:
            await job.extend(10)
            await asyncio.sleep(seconds)

        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=3)
        handling = asyncio.create_task(worker.handle(handler))
        await asyncio.sleep(0.1)
        push(nodes)
        await asyncio.sleep(12)
        assert outcomes(nodes) == [outcome]
        await worker.close()
        await handling

    simulate(test)


@pytest.mark.parametrize(
    ("handle_timeout", "seconds", "outcome"),
    [
        (3, 59, Settlement.ACK),
        (3, 61, Settlement.NACK),
        (40, 89, Settlement.ACK),  # the lease is renewed after 30 seconds
        (40, 91, Settlement.NACK),
    ],
)
def test_a_job_may_use_its_last_lease(
    handle_timeout: float, seconds: float, outcome: int, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=handle_timeout, session_timeout=300)
        handling = asyncio.create_task(worker.handle(lambda _: asyncio.sleep(seconds)))
        await asyncio.sleep(0.1)
        push(nodes, lease_ms=60_000)
        await asyncio.sleep(seconds + 1)
        assert outcomes(nodes) == [outcome]
        assert ("lost its lease" in caplog.text) == (outcome == Settlement.NACK)
        await worker.close()
        await handling

    simulate(test)


def test_a_reconnect_reclaims_only_the_rest_of_the_last_lease() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=1)
        handling = asyncio.create_task(worker.handle(lambda _: asyncio.sleep(100)))
        await asyncio.sleep(0.1)
        push(nodes, lease_ms=10_000)
        for _ in range(2):
            await asyncio.sleep(4)
            for live in [live for live in nodes.connections if live.listeners]:
                live.end(Disconnected())
        await asyncio.sleep(1.5)
        ranges = [r for sent in nodes.sent(SettleRequest) for r in sent.request.ranges]
        assert [round(r.delay_ms / 1000) for r in ranges] == [6, 2]
        assert outcomes(nodes) == []
        await asyncio.sleep(1)
        assert outcomes(nodes) == [Settlement.NACK]
        await worker.close()
        await handling

    simulate(test)


def test_a_stuck_loop_asks_for_no_job() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        worker = client.queue_consumer("g", "t", handle_timeout=3)

        async def loop() -> None:
            async for _ in worker:
                await asyncio.sleep(40)

        looping = asyncio.create_task(loop())
        await asyncio.sleep(0.1)
        push(nodes, lease_ms=20_000)
        await asyncio.sleep(39)
        assert credit(nodes) == 1
        await asyncio.sleep(2)
        assert credit(nodes) == 2
        await worker.close()
        await looping

    simulate(test)


def test_a_stuck_thread_is_reported(
    mq_client: pulsemq.sync.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = {"queue.backoff.ms": "1", "queue.ack.timeout.ms": "1000"}
    mq_client.admin.create_queue("jobs", 1, config=config)
    mq_client.producer("jobs", int).send(0)
    finish, warnings = threading.Event(), SimpleQueue[str]()
    monkeypatch.setattr("pulsemq._tasks.log.warning", lambda text, *args: warnings.put(text % args))
    with Worker(mq_client, "jobs", "jobs", handler=lambda _: finish.wait(60), handle_timeout=0.1):
        try:
            while "can't be canceled" not in warnings.get(timeout=10):
                pass
            with mq_client.queue_consumer("jobs", "jobs") as other:
                job = other.poll(60)
                assert job
                job.ack()
        finally:
            finish.set()
