"""Whatever ends a membership or a lease is reported, in simulated time."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, patch

import pytest
from scripted_group import Group
from simulation import Nodes, simulate
from test_leader_moves import push, serve_group, start_worker
from test_resuming import refusing

from pulsemq import Client, Code, Disconnected, Error, Refused
from pulsemq._dialer import Dialer, Settings
from pulsemq._login import with_secret
from pulsemq._protocol.heartbeat import HeartbeatRequest
from pulsemq._protocol.settle import Settlement, SettleRequest
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import within


def test_outlasting_the_poll_interval_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await (await Group(nodes).join(client, 1, poll_interval=5)).poll()
        await asyncio.sleep(20)
        assert caplog.text.count("did not poll or commit in time; poll_interval is 5") == 1
        assert caplog.text.count("has moved before its messages were committed") == 1

    simulate(test)


def test_a_removal_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await Group(nodes).join(client, 0)
        with refusing(nodes, Code.UNKNOWN_MEMBER, HeartbeatRequest):
            await asyncio.sleep(0.2)
        assert "is rejoining (group 'g'): UNKNOWN_MEMBER" in caplog.text

    simulate(test)


@pytest.mark.parametrize("cause", ["handle_timeout", "LEASE_LOST", "unreachable"])
def test_a_lost_lease_is_logged(cause: str, caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, polling = await start_worker(client, nodes)
        push(nodes)
        job = await polling
        await job.extend(2)
        if cause == "handle_timeout":
            worker._handle_timeout = 3
        elif cause == "unreachable":
            nodes.down.add(1)
            for live in nodes.connections:
                live.end(Disconnected())
        else:
            lost = SimpleNamespace(error=Failure(Code.LEASE_LOST, ""))
            nodes.handlers[SettleRequest] = lambda *_: SimpleNamespace(ranges=[lost])
        await asyncio.sleep(10)
        (message,) = [text for text in caplog.messages if "has lost its lease" in text]
        assert (job.lost, cause in message) == (True, True)

    simulate(test)


@pytest.mark.parametrize("job_seconds", [24, 26])
def test_a_close_cancels_the_handlers_that_outlast_it(
    job_seconds: float, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        worker = client.queue_consumer("g", "t", concurrency=2)
        handling = asyncio.create_task(worker.handle(lambda _: asyncio.sleep(job_seconds)))
        await asyncio.sleep(0.1)
        push(nodes)
        await asyncio.sleep(0.1)
        await worker.close(25)
        await asyncio.wait_for(handling, 0.1)
        ranges = [r for sent in nodes.sent(SettleRequest) for r in sent.request.ranges]
        outcomes = [r.outcome for r in ranges if r.outcome != Settlement.EXTEND]
        assert outcomes == [Settlement.ACK if job_seconds < 25 else Settlement.RELEASE]
        assert ("has lost its lease" in caplog.text) == (job_seconds > 25)

    simulate(test)


@pytest.mark.parametrize("how", ["handler", "loop", "batches"])
async def test_a_job_that_closes_its_worker_is_acked_without_a_warning(
    client: Client, topic: str, how: str, caplog: pytest.LogCaptureFixture
) -> None:
    await client.producer().send(topic, "v")
    worker = client.queue_consumer(topic, topic)
    if how == "handler":
        await worker.handle(lambda _: worker.close(0.1))
    else:
        async for taken in worker.batches(2) if how == "batches" else worker:
            await worker.close(0.1)
            worker.ack_batch(taken if isinstance(taken, list) else [taken], wait=False)
    await client.close()
    await asyncio.sleep(0.1)  # an unconfirmed ack would now fail
    assert caplog.messages == []


@pytest.mark.parametrize("handled", [False, True])
def test_a_close_warns_of_unconfirmed_acks(handled: bool, caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        nodes.delays[SettleRequest] = 20
        worker = client.queue_consumer("g", "t")
        await within(0.1, worker.poll())
        push(nodes)
        await asyncio.sleep(0.1)
        if handled:
            await within(0.1, worker.handle(lambda _: None))
        await worker.close(5)  # it releases a job that wasn't handled, which repeats no work
        assert ("before the broker confirmed" in caplog.text) == handled

    simulate(test)


@contextmanager
def rejecting(nodes: Nodes, **fields: Any) -> Iterator[None]:
    """End all connections, and reject every login."""

    async def log_in(*_: object) -> None:
        refusal = Refused(Failure(Code.UNAUTHENTICATED, "", **fields))
        await with_secret(AsyncMock(ask=AsyncMock(side_effect=refusal)), "user", "old")

    with patch.object(Dialer, "_open", log_in):
        for live in nodes.connections:
            live.end(Disconnected("the user has changed"))
        yield


async def poll_until_permanent(consumer: Any) -> Error:
    while True:
        try:
            await consumer.poll()
        except Error as e:
            if not e.temporary:
                return e


@pytest.mark.parametrize("kind", ["consumer", "group_consumer", "queue_consumer"])
def test_a_password_that_stays_wrong_ends_a_consumer(kind: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        Group(nodes)
        consumer = getattr(client, kind)(*(["t"] if kind == "consumer" else ["g", "t"]))
        polling = asyncio.create_task(poll_until_permanent(consumer))
        for seconds in 25, 25:  # a successful login restarts the 30 seconds
            await asyncio.sleep(15)
            with rejecting(nodes, credentials_invalid=True):
                await asyncio.sleep(seconds)
        await asyncio.sleep(15)
        assert not polling.done()
        with rejecting(nodes, credentials_invalid=True):
            error = await asyncio.wait_for(polling, 45)
        assert "wrong user name or password; the broker has rejected it for 30" in str(error)
        with pytest.raises(Error, match="UNAUTHENTICATED"):
            await consumer.poll()

    simulate(test)


@pytest.mark.parametrize("reason", ["disabled", "no reason", "function", "background"])
def test_other_rejections_stay_temporary(reason: str, caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        Group(nodes)
        worker = client.queue_consumer("g", "t")
        if reason == "function":
            client._cluster.dialer.rejections = Dialer(Settings(token=str), print).rejections
        if reason == "background":
            worker._member.in_background = True
            worker._waits_out = worker._member.can_resume_after
        polling = asyncio.create_task(poll_until_permanent(worker))
        await asyncio.sleep(1)
        invalid, disabled = reason in ("function", "background"), reason == "disabled"
        with rejecting(nodes, credentials_invalid=invalid, principal_disabled=disabled):
            await asyncio.sleep(100)
        nodes.reset_log()
        await asyncio.sleep(5)
        assert (polling.done(), bool(nodes.sent(HeartbeatRequest))) == (False, True)
        assert ("the user is disabled" in caplog.text) == disabled

    simulate(test)
