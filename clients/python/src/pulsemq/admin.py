"""Administration of topics and groups."""

import contextlib
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from time import monotonic
from typing import NamedTuple

from pulsemq import _create_queue, _dead_letters
from pulsemq._backoff import Backoff, retry
from pulsemq._cluster import GROUPS, Cluster, Place, Topic, TopicList
from pulsemq._connection import Connection
from pulsemq._protocol.alter_queue import AlterQueueRequest, AlterQueueResponse
from pulsemq._protocol.alter_topic import AlterTopicRequest, AlterTopicResponse
from pulsemq._protocol.commit_offset import (
    CommitOffsetItem,
    CommitOffsetRequest,
    CommitOffsetResponse,
)
from pulsemq._protocol.create_topic import CreateTopicRequest, CreateTopicResponse
from pulsemq._protocol.delete_group import DeleteGroupRequest, DeleteGroupResponse
from pulsemq._protocol.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from pulsemq._protocol.delete_topic import DeleteTopicRequest, DeleteTopicResponse
from pulsemq._protocol.describe_dead_letters import DescribeDeadLettersResponse
from pulsemq._protocol.describe_group import DescribeGroupRequest, DescribeGroupResponse
from pulsemq._protocol.describe_queue import (
    DescribeQueueRequest,
    DescribeQueueResponse,
    QueuePartition,
)
from pulsemq._protocol.describe_queue_config import (
    DescribeQueueConfigRequest,
    DescribeQueueConfigResponse,
)
from pulsemq._protocol.describe_topic import DescribeTopicRequest, DescribeTopicResponse
from pulsemq._protocol.fence_group import FenceGroupRequest, FenceGroupResponse
from pulsemq._protocol.fetch_offsets import (
    FetchOffsetsRequest,
    FetchOffsetsResponse,
    FetchOffsetsResult,
)
from pulsemq._protocol.join_group import GroupKind
from pulsemq._protocol.list_groups import ListedGroup, ListGroupsRequest, ListGroupsResponse
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._protocol.ping import PingRequest, PingResponse
from pulsemq._protocol.shared import Coverage, TopicConfig
from pulsemq._transaction_names import Names
from pulsemq._wire import Message
from pulsemq.errors import Code, Error, Refused
from pulsemq.job_status import JobStatus, _find
from pulsemq.options import Start, require_start
from pulsemq.scheduler import Scheduler

_BY_NAME = bytes(16)

# After these errors nothing has changed, and another node can make the change.
_ANOTHER_NODE = (Code.SHUTTING_DOWN, Code.NOT_LEADER, Code.FENCED_LEADER_EPOCH)


class GroupOffset(NamedTuple):
    """A group's progress in one partition. committed is -1 if nothing has been committed.

    lag is None if it is unknown, because the partition is unavailable.
    """

    committed: int
    lag: int | None


def _lag(p: FetchOffsetsResult) -> int | None:
    if p.high_watermark < 0:
        return None
    return max(p.high_watermark - max(p.committed, p.log_start_offset) - p.gap_offsets, 0)


def _check_coverage(topics: Iterable[Topic], node: int, pages: list[Coverage | None]) -> None:
    """Raise a retriable error unless a node has reported exactly the partitions that it leads.

    Otherwise a leader change could drop or repeat a partition.
    """
    known = [page for page in pages if page is not None]
    covered = {(bytes(t.topic_id), n) for page in known for t in page.topics for n in t.partitions}
    for topic in topics:
        for number, leader in enumerate(topic.leaders):
            if not leader or (known and (leader == node) != ((topic.id, number) in covered)):
                name = topic.places[number].topic
                text = f"topic {name} partition {number} is unavailable, or its leader is changing"
                raise Refused.of(Code.PARTITION_UNAVAILABLE, text)


class Admin:
    """Manages topics and groups.

    Queries are retried until the request timeout. A change is sent again only if a node has
    refused it because it is shutting down or no longer the leader.
    """

    def __init__(self, cluster: Cluster, names: Names) -> None:
        self._cluster, self._names = cluster, names

    async def _retry[T](self, attempt: Callable[[], Awaitable[T]]) -> T:
        return await retry(attempt, self._cluster.settings.request_timeout)

    async def _ask[M: Message](self, request: Message, kind: type[M], node: int | None = None) -> M:
        if node is None:
            return await self._cluster.ask_running_node(lambda live: live.ask(request, kind))
        return await (await self._cluster.node("produce", node)).ask(request, kind)

    async def _resend[T](self, change: Callable[[], Awaitable[T]]) -> T:
        """Repeat a change that a node has refused without making it, until the request timeout."""
        backoff, deadline = Backoff(), monotonic() + self._cluster.settings.request_timeout
        while True:
            try:
                return await change()
            except Refused as e:
                if e.code not in _ANOTHER_NODE or monotonic() >= deadline:
                    raise
                await backoff.wait(e)

    async def _send_change[M: Message](self, request: Message, kind: type[M]) -> M:
        async def attempt() -> M:
            first = await self._retry(self._checked_connection)
            return await self._cluster.ask_running_node(lambda live: live.ask(request, kind), first)

        return await self._resend(attempt)

    async def _checked_connection(self) -> Connection:
        """Return a connection whose broker is still there, for a change that can't be repeated."""

        async def ping(live: Connection) -> Connection:
            await live.ask(PingRequest(0), PingResponse)
            return live

        return await self._cluster.ask_running_node(ping)

    async def _change_topic[M: Message](self, name: str, request: Message, kind: type[M]) -> M:
        answer = await self._change(request, kind)
        self._cluster.topics.pop(name, None)
        return answer

    async def _change[M: Message](self, request: Message, kind: type[M]) -> M:
        """Send a change. Its metadata epoch keeps a delayed request from undoing a later one."""
        if not isinstance(request, AlterTopicRequest | DeleteTopicRequest | AlterQueueRequest):
            return await self._send_change(request, kind)
        brokers = MetadataRequest(TopicSelection.NAMES, [], [], b"", 0)
        metadata = await self._retry(lambda: self._cluster.metadata(brokers))
        request.metadata_epoch = metadata.metadata_epoch
        while True:
            try:
                return await self._send_change(request, kind)
            except Refused as e:
                if e.code != Code.STALE_EPOCH or e.details.limit <= request.metadata_epoch:
                    raise
                request.metadata_epoch = e.details.limit  # the caller still wants the change

    async def create_topic(
        self,
        name: str,
        partitions: int = 0,
        *,
        replicas: int = 0,
        config: Mapping[str, str] | None = None,
        exist_ok: bool = False,
    ) -> int:
        """Create a topic and return its partition count. A count of 0 uses the broker's default.

        With exist_ok, an existing topic is not an error. It keeps its partitions and settings.
        """
        settings = [TopicConfig(key, value) for key, value in (config or {}).items()]
        request = CreateTopicRequest(name, partitions, replicas, settings, False, 0)
        try:
            return (await self._change_topic(name, request, CreateTopicResponse)).partitions
        except Refused as e:
            if not exist_ok or e.code != Code.TOPIC_EXISTS:
                raise
        return len((await self._retry(partial(self._cluster.topic, name, True))).places)

    async def create_queue(
        self,
        name: str,
        partitions: int = 0,
        *,
        group: str | None = None,
        replicas: int = 0,
        config: Mapping[str, str] | None = None,
        update: bool = False,
    ) -> None:
        """Create a topic, the dead-letter topic NAME.dead and a queue group, by default named NAME.

        A failing job gets 10 attempts over about five hours, unless config overrides that. It is
        safe to call this at every startup. An existing topic gets a dead-letter topic if it has
        none. If it differs from the arguments, this raises TOPIC_EXISTS and changes nothing. With
        update, config is applied to it instead, but partitions and replicas must still match.

        A queue accepts only the groups that were created on it. To add one, call this again with
        that group, which needs the manage permission on the topic.
        """
        group = group or name
        await _create_queue.require_queue_group(self, group)
        if not await _create_queue.topic_exists(self, name):
            await _create_queue.create_topics(self, name, group, partitions, replicas, config or {})
        await _create_queue.complete(self, name, partitions, replicas, config or {}, update)
        if "queue.groups" not in (config or {}):
            await _create_queue.list_group(self, group, name)
        await _create_queue.start_group(self, group, name)

    async def alter_topic(
        self,
        name: str,
        *,
        partitions: int = 0,
        config: Mapping[str, str | None] | None = None,
        allow_data_loss: bool = False,
    ) -> None:
        """Add partitions or change a topic's settings. None resets a setting to its default.

        A change that would lose or reorder messages fails with UNCONFIRMED_DATA_LOSS, unless
        allow_data_loss is set. The error has the counts.
        """
        settings, unset = _changes(config or {})
        request = AlterTopicRequest(
            name, _BY_NAME, settings, unset, False, 0, partitions, allow_data_loss=allow_data_loss
        )
        await self._change_topic(name, request, AlterTopicResponse)

    async def delete_topic(self, name: str) -> None:
        """Delete a topic and all of its messages."""
        await self._change_topic(name, DeleteTopicRequest(name, _BY_NAME, 0), DeleteTopicResponse)

    async def describe_topic(self, name: str) -> DescribeTopicResponse:
        """Return a topic's settings and the state of each partition, as reported by its leader."""
        ask = partial(self._ask, DescribeTopicRequest(name, _BY_NAME), DescribeTopicResponse)
        found = await self._retry(ask)
        for node in {p.leader for p in found.partitions if p.leader and p.error.code}:
            with contextlib.suppress(Error):  # its partitions keep their errors
                for n, p in enumerate((await ask(node)).partitions[: len(found.partitions)]):
                    if p.leader == node:
                        found.partitions[n] = p
        return found

    async def topics(self) -> dict[str, int]:
        """Return all topics and their partition counts."""
        found = await self._retry(lambda: self._cluster.all_topics(complete=True))
        return {topic.name: len(topic.partitions) for topic in found}

    async def _places(self, topic: str) -> list[Place]:
        return (await self._retry(lambda: self._cluster.topic(topic, refresh=True))).places

    async def offsets(self, topic: str, at: Start = "latest") -> list[int]:
        """Return the offset that a start position resolves to in each partition."""
        require_start(at)
        places = await self._places(topic)
        return [await self._retry(partial(self._cluster.offset, place, at)) for place in places]

    async def delete_records(self, topic: str, partition: int, before: int) -> int:
        """Delete the messages before an offset and return the new log start offset."""
        place = (await self._places(topic))[0]._replace(number=partition)
        request = DeleteRecordsRequest(place.topic_id, partition, -1, before, 0)

        async def delete() -> int:
            async with self._cluster.leader("produce", place) as live:
                return (await live.ask(request, DeleteRecordsResponse)).log_start_offset

        return await self._retry(delete)  # twice does no harm

    def scheduler(self, topic: str) -> Scheduler:
        """Return the API for a topic's delayed messages and recurring schedules."""
        return Scheduler(self._cluster, topic)

    async def groups(self) -> list[ListedGroup]:
        """Return all groups, sorted by name."""
        try:
            return sorted(await self._retry(self._list_groups), key=lambda found: found.group)
        except Refused as e:
            if e.code != Code.UNKNOWN_TOPIC:
                raise
            return []  # there has never been one

    async def _list_groups(self) -> list[ListedGroup]:
        groups, topic = [], await self._cluster.topic(GROUPS, refresh=True)
        _check_coverage([topic], 0, [])
        for node in set(topic.leaders):
            pages = [await self._ask(ListGroupsRequest(b"", 0), ListGroupsResponse, node)]
            while pages[-1].cursor:
                request = ListGroupsRequest(pages[-1].cursor, 0)
                pages.append(await self._ask(request, ListGroupsResponse, node))
            _check_coverage([topic], node, [page.coverage for page in pages])
            groups += [group for page in pages for group in page.groups]
        return groups

    async def describe_group(self, group: str) -> DescribeGroupResponse:
        """Return a group's state, its members and their partitions."""
        ask = partial(self._cluster.ask_coordinator, group, DescribeGroupRequest(group))
        return await self._retry(lambda: ask(DescribeGroupResponse))

    async def _ask_leaders[Covering: (FetchOffsetsResponse, DescribeQueueResponse)](
        self, request: Message, kind: type[Covering], *, complete: bool = True
    ) -> tuple[dict[bytes, str], list[Covering]]:
        """Return the names of all topics, and the response of each partition leader.

        A retry may get the topics from another broker. Either one may be cut off from the others,
        so the newest list counts.
        """
        newest: TopicList | None = None

        async def attempt() -> tuple[dict[bytes, str], list[Covering]]:
            nonlocal newest
            listed = await self._cluster.list_topics(complete=complete)
            if newest is None or listed.epoch >= newest.epoch:
                newest = listed
            topics, responses = [Topic(topic, 0) for topic in newest.topics], []
            _check_coverage(topics, 0, [])
            for node in {leader for topic in topics for leader in topic.leaders}:
                responses.append(await self._ask(request, kind, node))
                _check_coverage(topics, node, [responses[-1].coverage])
            return {bytes(topic.topic_id): topic.name for topic in newest.topics}, responses

        return await self._retry(attempt)

    async def group_offsets(self, group: str) -> dict[tuple[str, int], GroupOffset]:
        """Return a group's committed offsets by topic and partition."""
        request = FetchOffsetsRequest(group, True, [])
        names, answers = await self._ask_leaders(request, FetchOffsetsResponse)
        return {
            (names.get(bytes(p.topic_id), ""), p.partition): GroupOffset(p.committed, _lag(p))
            for answer in answers
            for p in answer.items
        }

    async def describe_queue(self, group: str) -> dict[tuple[str, int], QueuePartition]:
        """Return a queue group's counts of ready, leased and dead jobs by topic and partition."""
        return await self._describe_queue(group, complete=True)

    async def _describe_queue(
        self, group: str, *, complete: bool
    ) -> dict[tuple[str, int], QueuePartition]:
        """Unless complete is set, this needs no controller and can omit the newest topics."""
        request = DescribeQueueRequest(group, True, [])
        names, found = await self._ask_leaders(request, DescribeQueueResponse, complete=complete)
        return {(names.get(bytes(p.topic_id), ""), p.partition): p for a in found for p in a.items}

    async def alter_queue(
        self, group: str, config: Mapping[str, str | None], *, allow_data_loss: bool = False
    ) -> None:
        """Change a queue group's settings, such as order or max.rate. None resets a setting.

        A change that would skip, fail or reorder jobs fails with UNCONFIRMED_DATA_LOSS, unless
        allow_data_loss is set. The error has the counts.
        """
        settings, unset = _changes(config)
        request = AlterQueueRequest(
            group, settings, unset, False, 0, allow_data_loss=allow_data_loss
        )
        await self._change(request, AlterQueueResponse)

    async def pause_queue(self, group: str) -> None:
        """Stop deliveries to a queue group. Workers can still ack or nack the jobs they hold."""
        await self.alter_queue(group, {"paused": "true"})

    async def resume_queue(self, group: str) -> None:
        """Resume a paused queue group."""
        await self.alter_queue(group, {"paused": None})

    async def queue_config(self, group: str) -> dict[str, str]:
        """Return every setting of a queue group."""
        ask = partial(self._ask, DescribeQueueConfigRequest(group), DescribeQueueConfigResponse)
        return {entry.key: entry.value for entry in (await self._retry(ask)).configs}

    async def find_job(
        self,
        topic: str,
        partition: int | None = None,
        offset: int | None = None,
        *,
        id: str = "",
        group: str = "",
    ) -> JobStatus:
        """Look up a job by the position that send returned, or by its ID.

        The broker knows an ID while the job is scheduled, and for dedup.window.ms after that. group
        defaults to the topic's name. A lookup can search the whole dead-letter topic, so don't use
        it to wait for a job.
        """
        return await _find(self._cluster, group or topic, topic, partition, offset, id)

    async def describe_dead_letters(
        self, topic: str, partition: int
    ) -> DescribeDeadLettersResponse:
        """Return the counts of waiting, replayed and discarded dead letters in a partition.

        ranges has the replayed (state 1) and discarded (2) offsets. The others are waiting.
        """
        return await _dead_letters.describe(self._cluster, topic, partition)

    async def replay_dead_letter(
        self, topic: str, partition: int, offset: int, *, again: bool = False
    ) -> bool:
        """Send a waiting dead letter back to the group in which it failed, exactly once.

        Return False if it is not waiting. With again, send it whatever its state.
        """
        return await _dead_letters.replay(self, topic, partition, offset, again)

    async def discard_dead_letter(self, topic: str, partition: int, offset: int) -> bool:
        """Make replays skip a dead letter. Return False if it is not waiting."""
        return await _dead_letters.mark(self._cluster, topic, partition, offset)

    async def seek_group(
        self, group: str, topic: str, offsets: Mapping[int, int], *, force: bool = False
    ) -> None:
        """Reset a group's committed offsets, by partition.

        The group must have no members unless force is true, which removes them first. A queue
        group must already consume the topic.
        """
        first = (places := await self._places(topic))[0]
        await self._require_seekable(group, sorted(places, key=lambda p: p.number not in offsets))
        ask = partial(self._cluster.ask_coordinator, group, FenceGroupRequest(group, force))
        fence = await self._retry(lambda: ask(FenceGroupResponse))  # twice does no harm

        async def commit(number: int, offset: int) -> None:
            async with self._cluster.leader("produce", first._replace(number=number)) as live:
                item = CommitOffsetItem(first.topic_id, number, fence.epoch, offset, -1, "")
                request = CommitOffsetRequest(group, True, [item])
                Refused.check((await live.ask(request, CommitOffsetResponse)).items[0].error)

        for number, offset in offsets.items():
            await self._resend(partial(commit, number, offset))

    async def _require_seekable(self, group: str, places: list[Place]) -> None:
        """An offset doesn't attach a queue group, so retention could delete its jobs."""
        try:
            if (await self.describe_group(group)).kind != GroupKind.QUEUE:
                return
        except Refused as e:
            if e.code != Code.UNKNOWN_GROUP:
                raise
            return
        for topic, _, number in places:
            try:
                check = partial(_dead_letters.require_group, self._cluster, group, topic, number)
                await self._retry(check)
                return
            except Refused as e:
                if e.code not in (Code.UNKNOWN_GROUP, Code.GROUP_KIND_MISMATCH):
                    raise
        text = f"queue group {group!r} does not consume topic {places[0].topic!r}"
        raise Refused.of(Code.INVALID_REQUEST, f"{text}; add it first with create_queue")

    async def delete_group(self, group: str) -> None:
        """Delete a group and its committed offsets. The group must have no members."""
        ask = partial(self._cluster.ask_coordinator, group, DeleteGroupRequest(group))
        await self._resend(lambda: ask(DeleteGroupResponse))


def _changes(config: Mapping[str, str | None]) -> tuple[list[TopicConfig], list[str]]:
    settings = [TopicConfig(key, value) for key, value in config.items() if value is not None]
    return settings, [key for key, value in config.items() if value is None]
