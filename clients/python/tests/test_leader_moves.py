"""The client follows a leader without backing off. By default, a backoff here lasts an hour."""

import asyncio
import re
from types import SimpleNamespace
from typing import Any

import pytest
from simulation import OK, Nodes, simulate

from pulsemq import Client
from pulsemq._backoff import Backoff
from pulsemq._batch import Builder
from pulsemq._protocol.commit_offset import CommitOffsetRequest
from pulsemq._protocol.describe_topic import DescribeTopicRequest
from pulsemq._protocol.fetch import FetchRequest
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.heartbeat import HeartbeatRequest
from pulsemq._protocol.join_group import JoinGroupRequest
from pulsemq._protocol.lease import LeaseRequest
from pulsemq._protocol.leased import LeasedPush, LeasedRange
from pulsemq._protocol.leave_group import LeaveGroupRequest
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.settle import SettleRequest
from pulsemq._protocol.shared import Failure, LeaderHint
from pulsemq._tasks import spawn
from pulsemq.errors import Code, DeliveryTimeout, Disconnected, Refused, Unreachable

SHUTTING_DOWN = Failure(Code.SHUTTING_DOWN, "")


@pytest.fixture(autouse=True)
def _long_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Backoff, "next", lambda _: 3600)


def hint(node: int, epoch: int = 2) -> Failure:
    return Failure(Code.NOT_LEADER, "", leader=LeaderHint(node, epoch, f"127.0.0.1:{node}"))


def reject_on_node_1(nodes: Nodes, kind: type, failure: Failure) -> None:
    usual = nodes.handlers[kind]
    nodes.handlers[kind] = lambda node, r: Refused(failure) if node == 1 else usual(node, r)


def route(nodes: Nodes, kind: type) -> list[int]:
    return [sent.node for sent in nodes.sent(kind)]


def one_record() -> bytes:
    batch = Builder()
    batch.add(0, None, b"v", (), 1000)
    return batch.build("none", (-1, -1, -1))


def serve_group(nodes: Nodes, partitions: int = 1) -> None:
    """Assign partitions of topic t, which have one record each."""
    owned = [SimpleNamespace(partition=n, owner_epoch=1) for n in range(partitions)]
    topic = SimpleNamespace(name="t", topic_id=bytes(16), partitions=owned)
    assignment = SimpleNamespace(version=1, topics=[topic])
    items = [SimpleNamespace(error=OK, committed=0, last_epoch=-1)]
    nodes.handlers |= {
        DescribeTopicRequest: lambda *_: topic,
        JoinGroupRequest: lambda *_: SimpleNamespace(member_epoch=1, assignment=assignment),
        HeartbeatRequest: lambda *_: None,
        LeaveGroupRequest: lambda *_: OK,
        FetchOffsetsRequest: lambda *_: SimpleNamespace(items=items),
        CommitOffsetRequest: lambda *_: SimpleNamespace(items=items),
        LeaseRequest: lambda *_: SimpleNamespace(errors=[]),
        SettleRequest: lambda *_: SimpleNamespace(ranges=items),
    }
    fetched = SimpleNamespace(batches=one_record(), high_watermark=2)
    nodes.handlers[FetchRequest] = lambda _, r: None if r.offset else fetched


def push(nodes: Nodes, error: Failure | None = None, lease_ms: int = 60_000) -> None:
    """Push a job or an error for partition 0."""
    payload, leases = bytearray(), [] if error else [LeasedRange(0, 1, 1)]
    LeasedPush(bytes(16), 0, 1, lease_ms, leases, error, one_record()).write(payload)
    (listener,) = (each for live in nodes.connections for each in live.listeners.values())
    listener(bytes(payload))


def test_every_receiver_of_a_hint_follows_it_despite_older_metadata() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [1]
        reject_on_node_1(nodes, ProduceRequest, hint(2))
        await asyncio.gather(*(client.producer().send("t", "v") for _ in range(2)))
        assert route(nodes, ProduceRequest) == [1, 1, 2, 2]
        assert (await client._cluster.topic("t", refresh=True)).leaders == [2]
        await asyncio.sleep(10)  # by now, a lower epoch means that the cluster was restored
        assert (await client._cluster.topic("t", refresh=True)).leaders == [1]

    simulate(test)


def test_a_repeated_hint_is_followed_only_once() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        reject_on_node_1(nodes, ProduceRequest, hint(1))
        with pytest.raises(DeliveryTimeout):
            await client.producer().send("t", "v")
        assert route(nodes, ProduceRequest) == [1, 1]
        assert len(nodes.sent(MetadataRequest)) <= 3

    simulate(test)


@pytest.mark.parametrize("state", ["stopping", "closed", "refusing", "hanging"])
def test_an_idle_producer_finds_the_new_leader(state: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [1 if state in ("stopping", "closed") else 3]
        await client._cluster.topic("t")
        nodes.leaders, nodes.epoch = [2], 2
        if state == "stopping":
            reject_on_node_1(nodes, ProduceRequest, SHUTTING_DOWN)
            reject_on_node_1(nodes, MetadataRequest, SHUTTING_DOWN)
        elif state == "closed":
            nodes.connections[0].end(Disconnected())
        else:
            (nodes.down if state == "refusing" else nodes.gone).add(3)
        nodes.reset_log()
        await client.producer().send("t", "v")
        assert route(nodes, ProduceRequest)[-1] == 2
        assert nodes.ms < 25

    simulate(test)


def test_a_redirect_ends_the_reconnect_backoff() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.down.add(2)
        with pytest.raises(Unreachable):
            await client._cluster.node("produce", 2)
        nodes.down.clear()
        reject_on_node_1(nodes, ProduceRequest, hint(2))
        await client.producer().send("t", "v")

    simulate(test)


def test_a_commit_and_a_leave_follow_the_leader() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        reject_on_node_1(nodes, CommitOffsetRequest, hint(2))
        reject_on_node_1(nodes, LeaveGroupRequest, hint(2))
        async with client.group_consumer("g", "t") as consumer:
            await consumer.poll()
            await consumer.commit()
        assert route(nodes, CommitOffsetRequest) == route(nodes, LeaveGroupRequest) == [1, 2]

    simulate(test)


async def start_worker(client: Client, nodes: Nodes, partitions: int = 1) -> tuple[Any, Any]:
    """Return a worker that has granted credit, and its pending poll."""
    serve_group(nodes, partitions)
    worker = client.queue_consumer("g", "t")
    polling = asyncio.create_task(worker.poll())
    await asyncio.sleep(0.03)
    nodes.reset_log()
    return worker, polling


def test_a_worker_leases_and_acks_at_the_new_leader() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        _, polling = await start_worker(client, nodes)
        push(nodes)
        reject_on_node_1(nodes, SettleRequest, hint(2))
        acked = (await polling).ack()
        await asyncio.sleep(0.0005)
        push(nodes, hint(2))
        await acked
        await asyncio.sleep(0.005)
        assert route(nodes, SettleRequest) == [1, 2]
        assert any(s.node == 2 and s.request.credit_records for s in nodes.sent(LeaseRequest))

    simulate(test)


@pytest.mark.parametrize("wait", [False, True])
def test_a_loop_continues_after_an_ack_that_the_old_leader_stored(
    wait: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        serve_group(nodes)
        lost = SimpleNamespace(error=Failure(Code.LEASE_LOST, ""))
        nodes.handlers[SettleRequest] = lambda *_: SimpleNamespace(ranges=[lost])
        reject_on_node_1(nodes, SettleRequest, hint(2))
        worker, loop = client.queue_consumer("g", "t"), asyncio.get_running_loop()
        loop.call_later(0.1, push, nodes)
        loop.call_later(5, lambda: spawn(worker.close()))
        async for job in worker:
            if wait:
                with pytest.raises(Refused, match=text):
                    await job.ack()
            else:
                job.ack(wait=False)
        assert bool(re.search(text, caplog.text)) != wait

    text = "topic 't' partition 0 .* may have been stored.* can continue"
    simulate(test)


@pytest.mark.parametrize("failure", [hint(2), SHUTTING_DOWN])
def test_a_closing_worker_acks_at_the_new_leader(failure: Failure) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, polling = await start_worker(client, nodes)
        push(nodes)
        job, closing = await polling, asyncio.create_task(worker.close())
        await asyncio.sleep(0.1)
        nodes.leaders, nodes.epoch = [2], 2
        reject_on_node_1(nodes, SettleRequest, failure)
        job.ack()
        await closing
        assert route(nodes, SettleRequest) == [1, 2]

    simulate(test)


def test_a_closing_worker_renews_a_running_job_at_the_new_leader() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, polling = await start_worker(client, nodes)
        push(nodes)
        await polling
        reject_on_node_1(nodes, SettleRequest, hint(2))
        await worker.close(0.5)
        assert route(nodes, SettleRequest) == [1, 2, 2]

    simulate(test)


def test_a_job_from_a_revoked_partition_returns_its_credit_immediately() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, _ = await start_worker(client, nodes, 2)
        await worker._apply({("t", bytes(16), 1): 1})
        await asyncio.sleep(0.001)
        push(nodes)
        await asyncio.sleep(0.001)
        assert any(sent.request.credit_records for sent in nodes.sent(LeaseRequest))

    simulate(test)


def test_a_lost_connection_refreshes_from_another_node_in_the_background() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders, producer = [2, 1], client.producer()
        await producer.send("t", "v", partition=0)
        nodes.handlers[MetadataRequest] = lambda *_: None
        nodes.reset_log()
        for _ in range(2):
            (await client._cluster.node("consume", 1)).end(Disconnected())
        await producer.send("t", "v", partition=0)
        assert route(nodes, MetadataRequest) == [2]

    simulate(test)


def test_an_ack_survives_a_rebalance_right_after_a_move() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, polling = await start_worker(client, nodes)
        push(nodes)
        reject_on_node_1(nodes, SettleRequest, hint(2))
        acked = (await polling).ack()
        await asyncio.sleep(0.0005)
        push(nodes, hint(2))
        await asyncio.sleep(0.0007)  # the worker is now connecting to node 2
        await worker._apply({})
        await acked
        assert route(nodes, SettleRequest) == [1, 2]
        assert 2 not in route(nodes, LeaseRequest)

    simulate(test)


def test_a_closing_worker_retries_until_it_finds_a_leader(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        worker, polling = await start_worker(client, nodes)
        push(nodes)
        job, closing = await polling, asyncio.create_task(worker.close())
        nodes.down.add(1)
        for live in nodes.connections:
            live.end(Disconnected())
        await asyncio.sleep(0.6)
        assert not job.lost
        nodes.leaders, nodes.epoch = [2], 2
        await job.ack()
        await closing
        assert route(nodes, SettleRequest) == [2, 2], "expected an extension and the ack"

    monkeypatch.setattr(Backoff, "next", lambda _: 0.05)
    simulate(test)
