"""A host name can lead to the wrong node after containers swap their IP addresses."""

import asyncio

import pytest
from simulation import Nodes, simulate

from pulsemq import Client, Unreachable


@pytest.mark.parametrize("node", [1, 2])  # node 1 advertises the seed
def test_the_client_backs_off_and_connects_again(node: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        cluster, nodes.routes = client._cluster, {node: 3}
        for _ in range(100):
            with pytest.raises(Unreachable, match="found node 3"):
                await cluster.node("consume", node)
            await asyncio.sleep(0.02)
        assert not cluster.dialer.connections("consume")
        assert 3 not in cluster.dialer.answered
        assert len(nodes.connections) < 20
        nodes.routes = {}
        await asyncio.sleep(3)
        assert (await cluster.node("consume", node)).hello.node_id == node

    simulate(test)


@pytest.mark.parametrize("advertised", [True, False])
def test_a_node_stays_connected_at_its_own_address_or_a_seed(advertised: bool) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        cluster, nodes.down = client._cluster, {2}
        cluster.dialer.answered[2] = cluster.brokers[1]
        if not advertised:
            cluster.brokers[1] = ("127.0.0.1", 4)
        with pytest.raises(Unreachable, match="found node 1"):
            await cluster.node("consume", 2)
        assert cluster.dialer.connections("consume")

    simulate(test)
