"""Resuming after a fault, in simulated time. The conformance kit tries every error code."""

import asyncio
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest
from simulation import Nodes, simulate
from test_leader_moves import push, serve_group, start_worker
from test_wide_topic import Logs

from pulsemq import Client, Code, PartitionError, Refused
from pulsemq._blocking_token import BlockingToken
from pulsemq._protocol.fetch import FetchRequest
from pulsemq._protocol.heartbeat import HeartbeatRequest
from pulsemq._protocol.join_group import JoinGroupRequest
from pulsemq._protocol.lease import LeaseRequest
from pulsemq._protocol.leave_group import LeaveGroupRequest
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.settle import SettleRequest
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import within


@contextmanager
def refusing(nodes: Nodes, code: int, *kinds: type) -> Iterator[None]:
    with patch.dict(nodes.handlers, dict.fromkeys(kinds, lambda *_: Refused.of(code, "no"))):
        yield


def test_stopped_partitions_are_reported_once_and_resume(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, consumer = Logs(nodes, 3), client.consumer("t")
        with refusing(nodes, Code.NOT_ALLOWED, FetchRequest):
            for _ in range(3):
                with pytest.raises(PartitionError, match="until a retry succeeds") as raised:
                    await consumer.poll()
                assert (raised.value.stopped, raised.value.temporary) == (True, True)
            await asyncio.sleep(200)
        assert len(nodes.sent(FetchRequest)) < 3 * 45
        await asyncio.sleep(11)
        logs.append(1)
        assert len(await asyncio.wait_for(consumer.poll(), 0.1)) == 1
        name = "topic 't' partition 0"
        assert caplog.messages == [f"NOT_ALLOWED: no; retrying {name}", f"resumed {name}"]
        logs.push(1, Failure(Code.NOT_ALLOWED, ""))
        with pytest.raises(PartitionError):
            await consumer.poll()

    caplog.set_level(logging.INFO, "pulsemq")
    simulate(test)


def test_a_topic_that_a_revocation_hides_is_not_taken_for_deleted() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs = Logs(nodes, 1)
        consumer = await logs.idle_consumer(client)
        with refusing(nodes, Code.NOT_ALLOWED, MetadataRequest):
            logs.push(0, Failure(Code.UNKNOWN_TOPIC, ""))
            with pytest.raises(PartitionError, match="NOT_ALLOWED"):
                await consumer.poll()
        logs.append(0)
        assert len(await consumer.poll()) == 1

    simulate(test)


@pytest.mark.parametrize("kind", [ProduceRequest, FetchRequest, JoinGroupRequest, LeaseRequest])
def test_retries_are_logged_at_their_longest_backoff(
    kind: type, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        member = client.queue_consumer if kind is LeaseRequest else client.group_consumer
        with refusing(nodes, Code.OVERLOADED, kind):
            await client.producer().submit("t", "v")
            polling = asyncio.ensure_future(member("g", "t").poll())
            await asyncio.sleep(0.3)
            assert not caplog.messages
            await asyncio.sleep(10)
        await asyncio.sleep(3)
        assert [record.levelname for record in caplog.records] == ["WARNING", "INFO"]
        assert "OVERLOADED" in caplog.text
        polling.cancel()

    caplog.set_level(logging.INFO, "pulsemq")
    simulate(test)


@pytest.mark.parametrize("token", ["fixed", lambda: "fresh"])
def test_a_member_rejoins_after_a_long_rejection(
    token: Any, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        client._cluster.settings.token, lost = token, list[tuple[str, int]]()
        consumer = client.group_consumer("g", "t", on_lost=lost.extend)
        with refusing(nodes, Code.UNAUTHENTICATED, HeartbeatRequest):
            await consumer.begin()
            await asyncio.sleep(1)
            with refusing(nodes, Code.UNAUTHENTICATED, JoinGroupRequest):
                await asyncio.sleep(100)
        assert (lost, caplog.text.count("UNAUTHENTICATED")) == ([("t", 0)], 1)
        if not callable(token):
            with pytest.raises(Refused, match="UNAUTHENTICATED"):
                await consumer.poll()
        assert len(await asyncio.wait_for(consumer.poll(), 3)) == 1

    simulate(test)


def test_a_failed_handler_loop_leaves_its_group_until_it_is_called_again() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        nodes.handlers[HeartbeatRequest] = lambda *_: SimpleNamespace(assignment=None)
        worker, handled = client.queue_consumer("g", "t"), asyncio.Event()
        with refusing(nodes, Code.NOT_ALLOWED, LeaseRequest):
            with pytest.raises(PartitionError):
                await worker.handle(print)
            await asyncio.sleep(10)
            assert len(nodes.sent(JoinGroupRequest)) == len(nodes.sent(LeaveGroupRequest)) == 1
            nodes.handlers[HeartbeatRequest] = lambda *_: None
            handling = asyncio.create_task(worker.handle(lambda _: handled.set()))
            await asyncio.sleep(3)
        await asyncio.sleep(11)
        push(nodes)
        await handled.wait()
        assert not handling.done()

    simulate(test)


def test_a_past_fault_does_not_end_the_next_handler_loop() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes, 4)
        nodes.leaders = [1] * 4
        worker, handled = client.queue_consumer("g", "t"), list[object]()
        with refusing(nodes, Code.NOT_ALLOWED, LeaseRequest), pytest.raises(PartitionError):
            await worker.handle(print)
        await asyncio.sleep(3)
        push(nodes)
        await within(1, worker.handle(handled.append))
        assert len(handled) == 1

    simulate(test)


def test_a_hanging_token_function_keeps_a_limited_number_of_threads() -> None:
    threads: list[asyncio.Future[str]] = []

    async def hang(_: object) -> str:
        threads.append(asyncio.Future())
        return await asyncio.shield(threads[-1])

    async def test(*_: object) -> None:
        token = BlockingToken(str)
        with patch("asyncio.to_thread", hang), patch("pulsemq._blocking_token._CALLS_MAX", 20):
            for _attempt in range(100):
                await within(1, token())
            assert len(threads) == 14
            for _attempt in range(10):
                await within(20, token())
            assert len(threads) == 20
        threads[0].set_result("expired")
        await asyncio.sleep(1)
        with patch("asyncio.to_thread", return_value="fresh"):
            assert await token() == "fresh"

    simulate(test)


def test_a_stopped_partition_keeps_renewing_its_running_job() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes)
        push(nodes)
        await (await polling).extend(2)
        with refusing(nodes, Code.INTERNAL, LeaseRequest):
            push(nodes, Failure(Code.INTERNAL, ""))
            nodes.reset_log()
            await asyncio.sleep(5.5)
        assert len(nodes.sent(SettleRequest)) == 5
        assert len(nodes.sent(LeaseRequest)) <= 3

    simulate(test)


def test_a_requester_reads_replies_again_after_an_error() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        logs, requester = Logs(nodes, 1), client.requester("t")
        with refusing(nodes, Code.NOT_ALLOWED, FetchRequest), pytest.raises(PartitionError):
            await requester.request("questions", "v")
        with pytest.raises(TimeoutError, match="no reply"):
            await requester.request("questions", "v", timeout=1)
        assert list(logs.cookies) == [0]

    simulate(test)


def test_short_timeouts_leave_the_keepalive_of_leases_alone() -> None:
    async def test(client: Client, _: Nodes) -> None:
        consume: Any = await client._cluster.node("consume", 1)
        client.producer(delivery_timeout=10)
        client.group_consumer("g", "t", session_timeout=20)
        produce: Any = await client._cluster.node("produce", 1)
        coordinate: Any = await client._cluster.node("coordinate", 1)
        assert (produce.keepalive, coordinate.keepalive, consume.keepalive) == (1, 2, 3)

    simulate(test)
