"""Creating a work queue, as `pulsectl queue create` does."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import TYPE_CHECKING

from pulsemq._protocol.create_topic import CreateTopicRequest, CreateTopicResponse
from pulsemq._protocol.join_group import GroupKind
from pulsemq._protocol.shared import TopicConfig
from pulsemq._tasks import within
from pulsemq.errors import Code, Refused
from pulsemq.queue import QueueConsumer

if TYPE_CHECKING:
    from pulsemq.admin import Admin

_DEFAULTS = {"queue.max.deliveries": "10", "queue.backoff.ms": "1s,10s,1m,5m,15m,1h"}
_JITTER = "queue.backoff.jitter.percent"
_POLL_SECONDS = 0.02


class _Idle(QueueConsumer):
    """A worker that never leases a job."""

    def _wanted(self) -> int:
        return 0


async def require_queue_group(admin: Admin, group: str) -> None:
    try:
        kind = (await admin.describe_group(group)).kind
    except Refused as e:
        if e.code not in (Code.UNKNOWN_GROUP, Code.UNKNOWN_TOPIC):
            raise
        return
    if kind != GroupKind.QUEUE:
        text = f"group {group!r} is a consumer group; choose another name for the queue group"
        raise Refused.of(Code.GROUP_KIND_MISMATCH, text)


async def topic_exists(admin: Admin, name: str) -> bool:
    """Check without the permission to create topics, which a worker usually lacks."""
    try:
        await admin.describe_topic(name)
    except Refused as e:
        if e.code != Code.UNKNOWN_TOPIC:
            raise
        return False
    return True


async def create_topics(
    admin: Admin, name: str, partitions: int, replicas: int, given: Mapping[str, str]
) -> None:
    async def refusal(settings: Mapping[str, str]) -> Refused | None:
        listed = [TopicConfig(*pair) for pair in settings.items()]
        request = CreateTopicRequest(name, partitions, replicas, listed, True, 0)
        try:
            await admin._change_topic(name, request, CreateTopicResponse)
        except Refused as e:
            return e
        return None

    config = {**_DEFAULTS, **given}
    dead = config.pop("dead.letter.topic", f"{name}.dead")
    if dead == name:
        raise ValueError(f"topic {name!r} cannot be its own dead-letter topic")
    # Validate first, so that a wrong setting leaves no dead-letter topic behind.
    if error := await refusal(config):
        if error.code == Code.TOPIC_EXISTS:
            return
        raise error
    if not await refusal({_JITTER: "20", **config}):  # jitter needs feature level 5
        config.setdefault(_JITTER, "20")
    if dead:
        kept = {"retention.ms": "30d"}
        await admin.create_topic(dead, 1, replicas=replicas, config=kept, exist_ok=True)
        config["dead.letter.topic"] = dead
    await admin.create_topic(name, partitions, replicas=replicas, config=config, exist_ok=True)


async def start_group(admin: Admin, group: str, topic: str) -> None:
    """Join until every partition knows the group. From then on, retention waits for its jobs."""
    cluster, partitions, started = admin._cluster, len(await admin._places(topic)), 0
    async with _Idle(cluster, group, (topic,)) as worker:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(cluster.settings.request_timeout):
                while started < partitions:
                    await within(_POLL_SECONDS, worker.poll())
                    started = await _partitions_started(admin, group, topic)
    if started < partitions:
        raise TimeoutError(f"queue group {group!r} did not start; repeat the call to finish")


async def _partitions_started(admin: Admin, group: str, topic: str) -> int:
    try:
        return sum(name == topic for name, _ in await admin.describe_queue(group))
    except Refused as e:
        if e.code != Code.UNKNOWN_GROUP:
            raise
        return 0
