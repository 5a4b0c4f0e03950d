"""Admin calls while nodes are shutting down or unavailable."""

from collections.abc import Awaitable, Callable
from types import SimpleNamespace

import pytest
from simulation import Nodes, simulate

from pulsemq import Admin, Client, Code, Refused
from pulsemq._protocol.alter_queue import AlterQueueRequest
from pulsemq._protocol.create_topic import CreateTopicRequest
from pulsemq._protocol.delete_group import DeleteGroupRequest
from pulsemq._protocol.delete_topic import DeleteTopicRequest
from pulsemq._protocol.describe_topic import DescribeTopicRequest
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._protocol.ping import PingRequest

STOPPING = Refused.of(Code.SHUTTING_DOWN, "")
CALLS: list[tuple[type, Callable[[Admin], Awaitable[object]]]] = [
    (CreateTopicRequest, lambda admin: admin.create_topic("t")),
    (DeleteTopicRequest, lambda admin: admin.delete_topic("t")),
    (AlterQueueRequest, lambda admin: admin.pause_queue("g")),
    (DescribeTopicRequest, lambda admin: admin.describe_topic("t")),
    (MetadataRequest, lambda admin: admin.topics()),
]


@pytest.mark.parametrize(("kind", "call"), CALLS)
def test_a_call_goes_to_the_node_that_is_not_shutting_down(
    kind: type, call: Callable[[Admin], Awaitable[object]]
) -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        done = SimpleNamespace(partitions=[], topics=[], brokers=[], cursor=b"")
        done.metadata_epoch, done.cluster_id = 0, "c"
        nodes.handlers[PingRequest] = lambda *_: done
        # The client tries the nodes in no particular order, so the third that it asks is running.
        nodes.handlers[kind] = lambda *_: done if len(nodes.sent(kind)) == 3 else STOPPING
        nodes.reset_log()
        await call(client.admin)
        assert sorted(sent.node for sent in nodes.sent(kind)) == [1, 2, 3]
        nodes.handlers[kind] = lambda *_: STOPPING
        with pytest.raises(Refused, match="SHUTTING_DOWN"):
            await call(client.admin)
        assert nodes.ms >= 30_000

    simulate(test)


def test_a_change_with_an_unknown_outcome_is_not_resent() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        responses = iter([STOPPING, Refused.of(Code.TIMED_OUT, "")])
        nodes.handlers[DeleteGroupRequest] = lambda *_: next(responses)
        with pytest.raises(Refused, match="TIMED_OUT"):
            await client.admin.delete_group("g")

    simulate(test)


def test_an_unknown_lag_is_none() -> None:
    async def test(client: Client, nodes: Nodes) -> None:
        topic = MetadataRequest(TopicSelection.NAMES, ["t"], [], b"", 0)
        alike = {"topic_id": bytes(16), "committed": 3, "gap_offsets": 0}
        items = [
            SimpleNamespace(partition=0, log_start_offset=0, high_watermark=5, **alike),
            SimpleNamespace(partition=1, log_start_offset=-1, high_watermark=-1, **alike),
        ]
        nodes.handlers[MetadataRequest] = lambda node, _: nodes._metadata(node, topic)
        nodes.handlers[FetchOffsetsRequest] = lambda *_: SimpleNamespace(items=items, coverage=None)
        assert await client.admin.group_offsets("g") == {("t", 0): (3, 2), ("t", 1): (3, None)}

    simulate(test)
