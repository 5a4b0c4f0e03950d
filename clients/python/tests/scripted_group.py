"""A group's coordinator and stored offsets, for tests in simulated time."""

import asyncio
from types import SimpleNamespace
from typing import Any

from simulation import OK, Nodes
from test_leader_moves import serve_group
from test_wide_topic import Logs

from pulsemq import Client, Code, GroupConsumer
from pulsemq._protocol.commit_offset import CommitOffsetItem, CommitOffsetRequest
from pulsemq._protocol.fetch_offsets import FetchOffsetsRequest
from pulsemq._protocol.heartbeat import HeartbeatRequest
from pulsemq._protocol.join_group import JoinGroupRequest
from pulsemq._protocol.shared import Failure


class Group:
    """Serves group g on topic t. It responds to a heartbeat after 100 ms."""

    def __init__(self, nodes: Nodes, partitions: int = 1) -> None:
        serve_group(nodes, partitions)
        self.logs, self._nodes = Logs(nodes, partitions), nodes
        self.offsets: dict[int, int] = {}
        self.taken_over = False  # another member has fenced this one
        self._version = self._applied = 0
        self.assign(*range(partitions))
        nodes.delays[HeartbeatRequest] = 0.1
        nodes.handlers |= {
            JoinGroupRequest: lambda *_: SimpleNamespace(member_epoch=1, assignment=self._newest),
            HeartbeatRequest: self._heartbeat,
            FetchOffsetsRequest: self._fetch_offsets,
            CommitOffsetRequest: lambda _, r: SimpleNamespace(items=[*map(self._commit, r.items)]),
        }

    def assign(self, *partitions: int, owner_epoch: int = 1) -> None:
        self._version += 1
        owned = [SimpleNamespace(partition=n, owner_epoch=owner_epoch) for n in partitions]
        topic = SimpleNamespace(name="t", topic_id=bytes(16), partitions=owned)
        self._newest = SimpleNamespace(version=self._version, topics=[topic])

    @property
    def stable(self) -> bool:
        """Whether the member has applied the newest assignment."""
        return self._applied == self._version

    async def join(self, client: Client, records: int, **options: Any) -> GroupConsumer:
        """Return a member that has prefetched some records of each partition."""
        consumer = client.group_consumer("g", "t", **options)
        await consumer.begin()
        await asyncio.sleep(0.2)
        for partition in range(len(self._nodes.leaders)):
            for _ in range(records):
                self.logs.append(partition, b"v")
        return consumer

    def _heartbeat(self, _: int, request: HeartbeatRequest) -> object:
        self._applied = request.applied
        return SimpleNamespace(assignment=self._newest)

    def _fetch_offsets(self, _: int, request: FetchOffsetsRequest) -> object:
        offset = self.offsets.get(request.items[0].partition, -1)
        return SimpleNamespace(items=[SimpleNamespace(error=OK, committed=offset, last_epoch=-1)])

    def _commit(self, item: CommitOffsetItem) -> object:
        if self.taken_over:
            return SimpleNamespace(error=Failure(Code.STALE_EPOCH, ""))
        self.offsets[item.partition] = item.offset
        return SimpleNamespace(error=OK)
