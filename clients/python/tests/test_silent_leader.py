"""The client learns of new leaders from its watches. A backoff here lasts an hour."""

import asyncio
from typing import Any
from unittest.mock import patch

import pytest
from simulation import Nodes, simulate

from pulsemq import Client, Producer
from pulsemq._backoff import Backoff
from pulsemq._dialer import Dialer
from pulsemq._protocol.init_producer import InitProducerRequest, InitProducerResponse
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.ping import PingRequest
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.shared import Failure
from pulsemq.errors import Code, Disconnected, Refused


@pytest.fixture(autouse=True)
def _long_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Backoff, "next", lambda _: 3600)


async def start(client: Client, nodes: Nodes) -> Producer:
    producer = client.producer()
    await producer.send("t", b"", partition=0)
    await asyncio.sleep(1)
    nodes.reset_log()
    return producer


def elect_node_2(nodes: Nodes, after_ms: int) -> None:
    def elect() -> None:
        nodes.leaders, nodes.epoch = [2] * len(nodes.leaders), 2

    asyncio.get_running_loop().call_later(after_ms / 1000, elect)


@pytest.mark.parametrize("fault", ["silent", "dialing", "isolated"])
def test_a_send_reaches_the_new_leader_right_after_the_election(fault: str) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        if fault == "dialing":
            nodes.leaders, nodes.gone = [3] * len(nodes.leaders), {3}
            await client._cluster.topic("t")
            await asyncio.sleep(1)
            nodes.reset_log()
            producer = client.producer()
        else:
            producer = await start(client, nodes)
        if fault == "silent":
            nodes.silent.add(1)
        elif fault == "isolated":
            usual, refusal = nodes.handlers[ProduceRequest], Refused.of(Code.NOT_LEADER, "")
            nodes.handlers[ProduceRequest] = lambda n, r: refusal if n == 1 else usual(n, r)
        elect_node_2(nodes, 360)
        await producer.send("t", b"", partition=0)
        assert 360 <= nodes.ms <= 375

    simulate(test)


def test_the_client_fails_over_if_brokers_respond_to_watches_immediately() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.holds_watches = False
        producer = await start(client, nodes)
        nodes.silent.add(1)
        elect_node_2(nodes, 0)
        await producer.send("t", b"", partition=0)
        assert 1500 <= nodes.ms <= 1800
        assert len(nodes.watch_log) <= 16

    simulate(test)


def test_lookups_avoid_a_silent_leader_that_keeps_its_connection() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        live = await client._cluster.node("produce", 1)
        nodes.silent.add(1)
        await asyncio.sleep(5)
        await asyncio.wait_for(client._cluster.topic("t", refresh=True), 0.01)
        assert not live.failure

    simulate(test)


def test_a_late_watch_closes_the_connection_to_a_broker_that_leads_nothing() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        usual = nodes.handlers[MetadataRequest]

        def without_silent_nodes(node: int, request: MetadataRequest) -> object:
            response: Any = usual(node, request)
            response.silent_nodes = None
            return response

        nodes.handlers[MetadataRequest] = without_silent_nodes
        await asyncio.sleep(1)
        nodes.reset_log()
        nodes.silent.add(1)
        live = await client._cluster.node("produce", 1)
        with pytest.raises(Disconnected):
            await live.ask(InitProducerRequest(), InitProducerResponse)
        assert nodes.ms <= 3500

    simulate(test)


def test_a_ping_confirms_a_silent_node_that_is_listed_without_news() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        live = await client._cluster.node("consume", 3)
        nodes.silent.add(3)
        await asyncio.sleep(1.4)
        assert not live.failure, "expected the client to wait for the PING"
        await asyncio.sleep(1.2)
        assert live.failure

    simulate(test)


def test_a_watch_keeps_the_last_working_address_of_a_node() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        client._cluster.brokers[3] = address = ("localhost", 3)
        await asyncio.sleep(2)
        assert client._cluster.brokers[3] == address

    simulate(test)


def test_the_watches_continue_after_an_unexpected_error(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        with patch.object(client._cluster, "store", side_effect=RuntimeError("unexpected")):
            elect_node_2(nodes, 0)
            await asyncio.sleep(1)
        await asyncio.sleep(1)
        assert client._cluster.topics["t"].leaders[0] == 2

    simulate(test)
    assert "a leader watch failed" in caplog.text


@pytest.mark.parametrize(("deposed", "lag"), [(False, 3), (True, 1.2)])
def test_a_slow_broker_keeps_its_connection(deposed: bool, lag: float) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        live = await client._cluster.node("produce", 1)
        nodes.lags[1] = lag
        if deposed:
            elect_node_2(nodes, 0)
        await asyncio.sleep(10)
        assert any(sent.node == 1 for sent in nodes.sent(PingRequest)) == deposed
        assert not live.failure

    simulate(test)


def test_an_idle_client_sends_two_requests_a_second(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        await asyncio.sleep(10)
        assert (len(nodes.watch_log), nodes.log) == (20, [])
        assert len({sent.node for sent in nodes.watch_log}) == 2
        nodes.reset_log()
        await client.close()
        assert nodes.ms == 0
        await asyncio.sleep(10)
        assert not nodes.watch_log

    simulate(test)
    assert not caplog.text


def test_an_abandoned_connection_attempt_is_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.gone = {2, 3}
        await asyncio.sleep(20)
        assert len(client._cluster.dialer.connections()) == 1

    simulate(test)
    assert not caplog.text


def test_a_forked_child_does_not_watch() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        with patch.object(client._cluster, "_process", 0):
            await asyncio.sleep(10)
        assert not nodes.watch_log

    simulate(test)


def test_a_watch_does_not_use_up_rejected_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        await start(client, nodes)
        rejection = Refused(Failure(Code.UNAUTHENTICATED, "", credentials_invalid=True))
        with patch.object(Dialer, "_open", side_effect=rejection) as logins:
            for live in nodes.connections:
                live.on_end = lambda: None  # which would refresh the topic
                live.end(Disconnected())
            await asyncio.sleep(50)
            assert 1 <= logins.call_count <= 2
            with pytest.raises(Refused) as raised:
                await client._cluster.node("consume", 1)
        assert raised.value.temporary

    monkeypatch.setattr(Backoff, "next", lambda _: 1)
    simulate(test)
