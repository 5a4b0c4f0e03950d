"""A busy worker shares its concurrency among brokers, in simulated time."""

import asyncio

import pytest
from simulation import Nodes, simulate
from test_leader_moves import one_record, serve_group

from pulsemq import Client
from pulsemq._protocol.lease import LeaseRequest
from pulsemq._protocol.leased import LeasedPush, LeasedRange
from pulsemq._protocol.settle import SettleRequest


def deliver(nodes: Nodes, node: int, attempt: int) -> None:
    """Push the only job of the partition that a node leads."""
    payload, leases = bytearray(), [LeasedRange(0, 1, attempt)]
    LeasedPush(bytes(16), node - 1, 1, 60_000, leases, None, one_record()).write(payload)
    connections = [live for live in nodes.connections if live.hello.node_id == node]
    (listener,) = (each for live in connections for each in live.listeners.values())
    listener(bytes(payload))


@pytest.mark.parametrize("write_ms", [1, 800])
def test_a_turn_waits_for_a_slow_broker_but_not_for_a_retry(write_ms: int) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        nodes.leaders = [1, 2]
        serve_group(nodes, 2)
        nodes.delays[SettleRequest] = write_ms / 1000
        worker = client.queue_consumer("g", "t", concurrency=1)
        for attempt in (1, 2, 3):
            polling = asyncio.create_task(worker.poll())
            await asyncio.sleep(5)
            if attempt > 1:
                leases = nodes.sent(LeaseRequest)
                waited = next(s.ms for s in leases if s.node == 1 and s.request.credit_records)
                assert write_ms <= waited <= write_ms + 100
            deliver(nodes, 1, attempt)
            job = await polling
            assert job
            deliver(nodes, 2, attempt)  # it is declined, and fails at another worker
            await asyncio.sleep(5)
            nodes.reset_log()
            job.nack()

    simulate(test)
