"""Creating a work queue, as `pulsectl queue create` does."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Mapping
from typing import TYPE_CHECKING

from pulsemq._protocol.alter_topic import AlterTopicRequest, AlterTopicResponse
from pulsemq._protocol.create_topic import CreateTopicRequest, CreateTopicResponse
from pulsemq._protocol.describe_topic import DescribeTopicResponse
from pulsemq._protocol.join_group import GroupKind
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._protocol.shared import TopicConfig
from pulsemq._tasks import within
from pulsemq.errors import Code, Refused
from pulsemq.queue import QueueConsumer

if TYPE_CHECKING:
    from pulsemq.admin import Admin

_DEFAULTS = {"queue.max.deliveries": "10", "queue.backoff.ms": "1s,10s,1m,5m,15m,1h"}
# A cluster with an old feature level rejects these.
_NEWER_DEFAULTS = {"queue.backoff.jitter.percent": "20", "retention.unfinished": "reject-producers"}
_DEAD_LETTER_TOPIC, _DEAD_CONFIG = "dead.letter.topic", {"retention.ms": "30d"}
_MILLISECONDS = {"": 1, "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
_UNITS = {
    "ms": {"ns": 1, "us": 1000} | {unit: ms * 10**6 for unit, ms in _MILLISECONDS.items()},
    "bytes": {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40},
}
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
    admin: Admin, name: str, group: str, partitions: int, replicas: int, given: Mapping[str, str]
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
    dead = _dead_letter_topic(name, given)
    config.pop(_DEAD_LETTER_TOPIC, None)
    if (listed := config.get("queue.groups")) and group not in map(str.strip, listed.split(",")):
        problem = f"queue group {group!r} is not in the queue.groups setting of topic {name}"
        raise Refused.of(Code.INVALID_REQUEST, f"{problem}: add it to that setting")
    # Validate first, so that a wrong setting leaves no dead-letter topic behind.
    if error := await refusal(config):
        if error.code == Code.TOPIC_EXISTS:
            return
        raise error
    for key, value in {**_NEWER_DEFAULTS, "queue.groups": group}.items():
        error = await refusal({key: value, **config})
        if not error or error.code != Code.INVALID_CONFIG:
            config.setdefault(key, value)
    if dead:
        await admin.create_topic(dead, 1, replicas=replicas, config=_DEAD_CONFIG, exist_ok=True)
        config[_DEAD_LETTER_TOPIC] = dead
    await admin.create_topic(name, partitions, replicas=replicas, config=config, exist_ok=True)


def _dead_letter_topic(name: str, given: Mapping[str, str]) -> str:
    dead = given.get(_DEAD_LETTER_TOPIC, f"{name}.dead")
    if dead == name:
        raise ValueError(f"topic {name!r} cannot be its own dead-letter topic")
    return dead


async def complete(
    admin: Admin, name: str, partitions: int, replicas: int, given: Mapping[str, str], update: bool
) -> None:
    """Give an existing topic a dead-letter topic, and apply or reject the settings that differ."""
    topic = await admin.describe_topic(name)
    have = {entry.key: entry.value for entry in topic.configs}
    changes = {
        key: value
        for key, value in given.items()
        if key not in have or _normal(key, value) != _normal(key, have[key])
    }
    # A mirror gets its dead-letter topic from its source.
    completing = not have.get(_DEAD_LETTER_TOPIC) and have.get("mirror") != "true"
    counts = (
        ("partitions", len(topic.partitions), partitions),
        ("replicas", topic.replicas, replicas),
    )
    fixed = [f"{what} is {n}, not {wanted}" for what, n, wanted in counts if wanted not in (0, n)]
    settings = [
        f"{key} is {have.get(key)!r}, not {value!r}"
        for key, value in changes.items()
        if not update and not (key == _DEAD_LETTER_TOPIC and completing)
    ]
    if fixed or settings:
        advice = "" if fixed else "; pass update=True to change it"
        text = f"queue {name!r} already exists: {'; '.join(fixed + settings)}{advice}"
        raise Refused.of(Code.TOPIC_EXISTS, text)
    if (completing or _DEAD_LETTER_TOPIC in changes) and (dead := _dead_letter_topic(name, given)):
        if not await topic_exists(admin, dead):
            # Validate first, so that a wrong setting leaves no dead-letter topic behind.
            others = [TopicConfig(*c) for c in changes.items() if c[0] != _DEAD_LETTER_TOPIC]
            if others:
                request = AlterTopicRequest("", topic.topic_id, others, [], True, 0)
                await admin._change(request, AlterTopicResponse)
            await admin.create_topic(dead, 1, replicas=replicas, config=_DEAD_CONFIG, exist_ok=True)
        changes[_DEAD_LETTER_TOPIC] = dead
    if changes:
        await admin.alter_topic(name, config=changes)


def _normal(key: str, value: str) -> object:
    """Convert durations and sizes to numbers, because the broker reports "60000" as "1m"."""
    units = _UNITS.get(key.rpartition(".")[2], {})
    items = re.sub(r"i?b$|\s", "", value.lower()).split(",")
    parsed = [re.findall(r"(\d*)(\D*)", item)[:-1] for item in items]
    if all(number and unit in units for parts in parsed for number, unit in parts) and all(parsed):
        steps = [sum(int(number) * units[unit] for number, unit in parts) for parts in parsed]
        while len(steps) > 1 and steps[-1] == steps[-2]:  # the last backoff repeats anyway
            steps.pop()
        return steps
    return value


async def list_group(admin: Admin, group: str, name: str) -> None:
    """Add a group that has not started yet to the topic's queue.groups, if it has such a list."""
    if not _list_with(group, await admin.describe_topic(name)):
        return
    if await _partitions_started(admin, group, name):
        return
    brokers = MetadataRequest(TopicSelection.NAMES, [], [], b"", 0)
    while True:
        # The epoch makes the change fail if another client has changed the list in between.
        epoch = (await admin._retry(lambda: admin._cluster.metadata(brokers))).metadata_epoch
        topic = await admin.describe_topic(name)
        if not (groups := _list_with(group, topic)):
            return
        settings = [TopicConfig("queue.groups", groups)]
        request = AlterTopicRequest("", topic.topic_id, settings, [], False, 0)
        request.metadata_epoch = epoch
        try:
            await admin._send_change(request, AlterTopicResponse)
            return
        except Refused as e:
            if e.code != Code.STALE_EPOCH:
                raise


def _list_with(group: str, topic: DescribeTopicResponse) -> str | None:
    """Return the topic's queue.groups with the group added, or None if the group may start."""
    have = {entry.key: entry.value for entry in topic.configs}
    listed = have.get("queue.groups", "")
    if not listed or have.get("mirror") == "true" or group in map(str.strip, listed.split(",")):
        return None
    return f"{listed},{group}"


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
        started = await admin._describe_queue(group, complete=False)
        return sum(name == topic for name, _ in started)
    except Refused as e:
        if e.code != Code.UNKNOWN_GROUP:
            raise
        return 0
