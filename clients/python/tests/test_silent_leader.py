"""The client keeps pace with the cluster's failure timeout. A backoff here lasts an hour."""

import asyncio

import pytest
from simulation import Nodes, simulate

from pulsemq import Client, Producer
from pulsemq._backoff import Backoff
from pulsemq._protocol.init_producer import InitProducerRequest, InitProducerResponse
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.ping import PingRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq.errors import Code, Refused


@pytest.fixture(autouse=True)
def _long_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Backoff, "next", lambda _: 3600)


async def start(client: Client, nodes: Nodes, timeout_ms: int) -> Producer:
    nodes.failure_timeout_ms = timeout_ms
    producer = client.producer()
    await producer.send("t", b"", partition=0)
    await asyncio.sleep(1)
    nodes.reset_log()
    return producer


def elect_node_2(nodes: Nodes, after_ms: int) -> None:
    def elect() -> None:
        nodes.leaders, nodes.epoch = [2] * len(nodes.leaders), 2

    asyncio.get_running_loop().call_later(after_ms / 1000, elect)


@pytest.mark.parametrize("timeout_ms", [100, 300])
@pytest.mark.parametrize("fault", ["silent", "dialing", "isolated"])
def test_a_send_reaches_the_new_leader_soon_after_the_election(timeout_ms: int, fault: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        if fault == "dialing":
            nodes.leaders, nodes.gone = [3] * len(nodes.leaders), {3}
            nodes.failure_timeout_ms = timeout_ms
            await client._cluster.topic("t")
            await asyncio.sleep(1)
            nodes.reset_log()
            producer = client.producer()
        else:
            producer = await start(client, nodes, timeout_ms)
        if fault == "silent":
            nodes.silent.add(1)
        elif fault == "isolated":
            usual, refusal = nodes.handlers[ProduceRequest], Refused.of(Code.NOT_LEADER, "")
            nodes.handlers[ProduceRequest] = lambda n, r: refusal if n == 1 else usual(n, r)
        elect_node_2(nodes, timeout_ms + 60)
        await producer.send("t", b"", partition=0)
        assert nodes.ms <= timeout_ms + 100

    simulate(test)


@pytest.mark.parametrize(("survivor", "connected"), [(2, True), (3, True), (3, False)])
def test_polls_avoid_another_silent_broker(survivor: int, connected: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [1, 2, 3 if connected else 2]
        producer = await start(client, nodes, 300)
        for partition in (1, 2):
            await producer.send("t", b"", partition=partition)
        nodes.reset_log()
        nodes.silent |= {1, 2, 3} - {survivor}

        def elect() -> None:
            nodes.leaders, nodes.epoch = [survivor] * 3, 2

        asyncio.get_running_loop().call_later(0.36, elect)
        await asyncio.gather(*(producer.send("t", b"", partition=n) for n in range(3)))
        assert nodes.ms <= 450

    simulate(test)


@pytest.mark.parametrize("failing", [False, True])
def test_lookups_avoid_a_silent_leader_that_keeps_its_connection(failing: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        cluster = client._cluster
        producer = await start(client, nodes, 300)
        live = await cluster.node("produce", 1)
        nodes.silent.add(1)
        send = asyncio.ensure_future(producer.send("t", b"", partition=0))
        await asyncio.sleep(5)
        for _ in range(20):
            cluster.topics["t"].failing = failing
            await asyncio.wait_for(cluster.topic("t", refresh=True), 0.01)
        assert not live.failure
        elect_node_2(nodes, 0)
        await send

    simulate(test)


def test_without_a_failure_timeout_the_client_waits_two_seconds() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        producer = await start(client, nodes, 0)
        nodes.silent.add(1)
        elect_node_2(nodes, 0)
        await producer.send("t", b"", partition=0)
        assert 1200 <= nodes.ms <= 2100

    simulate(test)


@pytest.mark.parametrize("leader", [1, 2])
def test_a_slow_broker_keeps_its_connection(leader: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [leader] * len(nodes.leaders)
        await start(client, nodes, 100)
        live = await client._cluster.node("produce", 1)
        nodes.lags[1] = 0.5
        for _ in range(5):
            await live.ask(InitProducerRequest(), InitProducerResponse)
        assert sum(bool(sent.request.names) for sent in nodes.sent(MetadataRequest)) <= 1
        await asyncio.sleep(1)
        nodes.reset_log()
        await asyncio.sleep(5)
        assert not nodes.sent(MetadataRequest)
        assert not live.failure

    simulate(test)


def test_idle_connections_are_pinged_and_waiting_ones_share_the_pings() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes, 300)
        await asyncio.sleep(9)
        assert 8 <= len(nodes.sent(PingRequest)) <= 24
        nodes.reset_log()
        for role in ("consume", "coordinate"):
            (await client._cluster.node(role, 1)).listeners[1] = lambda _: None
        await asyncio.sleep(9)
        assert 36 <= len(nodes.sent(PingRequest)) <= 44
        assert not nodes.sent(MetadataRequest)

    simulate(test)
