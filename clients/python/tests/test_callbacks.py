"""A failing on_assigned ends its consumer."""

import asyncio

import pytest
from scripted_group import Group
from simulation import Nodes, simulate

import pulsemq
import pulsemq.sync
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.leave_group import LeaveGroupRequest
from pulsemq.testing import Broker


@pytest.mark.parametrize("call", ["poll", "handle"])
@pytest.mark.parametrize("error", [KeyError("db"), pulsemq.Unreachable("db"), None])
def test_nothing_is_read_and_the_member_leaves(error: Exception | None, call: str) -> None:
    async def fail(_: object) -> None:
        if error:
            raise error
        (subtask := asyncio.Future[None]()).cancel()
        await subtask

    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        consumer = await Group(nodes).join(client, 3, on_assigned=fail)
        with pytest.raises(type(error) if error else pulsemq.Error) as first:
            await (consumer.poll() if call == "poll" else consumer.handle(print))
        for _ in range(2):
            with pytest.raises(pulsemq.Error, match="on_assigned failed") as later:
                await (consumer.poll() if call == "poll" else consumer.handle(print))
            assert later.value.__cause__ is first.value
            assert (later.value.temporary, later.value.code) == (False, None)
        assert not nodes.sent(FetchOffsetsRequest)
        assert len(nodes.sent(LeaveGroupRequest)) == 1
        await consumer.close()

    simulate(test)


def test_a_timeout_in_the_callback_is_not_an_empty_poll(shared_broker: Broker, topic: str) -> None:
    def fail(_: object) -> None:
        raise TimeoutError("db")

    with pulsemq.sync.connect(shared_broker.address) as client:
        consumer = client.group_consumer(topic, topic, on_assigned=fail)
        with pytest.raises(TimeoutError, match="db"):
            consumer.poll(timeout=60)
