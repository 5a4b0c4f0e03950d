"""The states of dead letters, and replaying one exactly once."""

from __future__ import annotations

from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from pulsemq import _batch
from pulsemq._arguments import require_position
from pulsemq._backoff import Backoff, retry
from pulsemq._cluster import Cluster
from pulsemq._protocol.describe_dead_letters import (
    DeadLetterRange,
    DeadLetterState,
    DescribeDeadLettersRequest,
    DescribeDeadLettersResponse,
)
from pulsemq._protocol.describe_queue import DescribeQueueRequest, DescribeQueueResponse
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq._protocol.mark_dead_letters import MarkDeadLettersRequest, MarkDeadLettersResponse
from pulsemq._protocol.shared import TopicPartition, TransactionRef
from pulsemq.errors import Code, Refused, TransactionAborted
from pulsemq.record import Record
from pulsemq.transaction import RETIRED, Transaction

if TYPE_CHECKING:
    from pulsemq.admin import Admin

_KEPT = ("mq-id", "mq-priority", "mq-group")  # with mq-group, other groups skip the job


async def describe(cluster: Cluster, topic: str, partition: int) -> DescribeDeadLettersResponse:
    require_position(partition, 0)
    ranges: list[DeadLetterRange] = []
    while True:
        start = ranges[-1].next_offset if ranges else 0
        request = partial(DescribeDeadLettersRequest, partition=partition, from_offset=start)
        page = await cluster.ask_partition(topic, partition, request, DescribeDeadLettersResponse)
        ranges += [
            DeadLetterRange(max(r.base_offset, start), r.next_offset, r.state) for r in page.ranges
        ]
        if not page.more:
            page.ranges = ranges
            return page


async def mark(
    cluster: Cluster,
    topic: str,
    partition: int,
    offset: int,
    again: bool = False,
    ref: TransactionRef | None = None,
) -> bool:
    """Mark a dead letter as replayed by a transaction, or else as discarded."""
    require_position(partition, offset)
    state = DeadLetterState.REPLAYED if ref else DeadLetterState.DISCARDED
    ranges = [DeadLetterRange(offset, offset + 1, state)]
    response = await cluster.ask_partition(
        topic,
        partition,
        lambda t: MarkDeadLettersRequest(t, partition, ranges, again, transaction=ref),
        MarkDeadLettersResponse,
    )
    return bool(response.marked)


async def replay(admin: Admin, topic: str, partition: int, offset: int, again: bool) -> bool:
    cluster = admin._cluster
    record = await _read(cluster, topic, partition, offset)
    origin, number, timestamp = await _origin(admin, record)
    headers = [h for h in record.headers if h[0] in _KEPT or not h[0].startswith("mq-")]
    backoff, deadline = Backoff(), monotonic() + cluster.settings.request_timeout
    while True:
        try:
            async with Transaction(cluster, admin._names, None) as tx:
                # _flushed prevents a second write under a new name, which would lack the mark.
                tx._name, tx._flushed = await admin._names.take(0), True
                if marked := await mark(cluster, topic, partition, offset, again, tx._name.ref):
                    to = await tx._choose(origin, record.key, number)
                    await tx._add(to, origin, timestamp, record.key, record.value, [*headers])
                else:
                    await tx._drop_name()
            return marked
        except (Refused, TransactionAborted) as e:  # a failover can abort the transaction
            if e.code not in RETIRED or monotonic() > deadline:
                raise
        await backoff.wait()


async def _read(cluster: Cluster, topic: str, partition: int, offset: int) -> Record:
    require_position(partition, offset)
    response = await cluster.ask_partition(
        topic,
        partition,
        lambda t: FetchRequest(t, partition, -1, offset, -1, 1, 500, 0, 1),
        FetchResponse,
    )
    for batch in _batch.split(response.batches):
        for record in batch.records(topic, partition):
            if record.offset == offset:
                return record
    raise Refused.of(
        Code.OFFSET_OUT_OF_RANGE, f"topic {topic!r} has no message {partition}@{offset}"
    )


async def _origin(admin: Admin, record: Record) -> tuple[str, int | None, int]:
    """Return the job's topic, partition and timestamp, if its group can still receive it."""
    named = {name: (value or b"").decode(errors="replace") for name, value in record.headers}
    topic, group, number, time = (
        named.get(f"mq-{n}", "") for n in ("topic", "group", "partition", "timestamp")
    )
    what = f"message {record.partition}@{record.offset} of topic {record.topic!r}"
    if not (topic and group and all(n.isdecimal() and len(n) <= 18 for n in (number, time))):
        raise Refused.of(Code.INVALID_REQUEST, f"{what} has no valid dead-letter headers")
    # Anyone who may write to the dead-letter topic can make a message name any topic.
    found = await admin.describe_topic(topic)
    if not (
        any(c.key == "dead.letter.topic" and c.value == record.topic for c in found.configs)
        or (await admin.queue_config(group)).get("dead.letter.topic") == record.topic
    ):
        text = f"{what} came from topic {topic!r}, which does not use that dead-letter topic"
        raise Refused.of(Code.INVALID_REQUEST, text)
    partition = int(number) if int(number) < len(found.partitions) else None
    try:
        check = partial(require_group, admin._cluster, group, topic, partition or 0)
        await retry(check, admin._cluster.settings.request_timeout)
    except Refused as e:
        if e.code == Code.UNKNOWN_GROUP:
            text = f"group {group!r} no longer consumes {topic!r}; start its workers first"
            raise Refused.of(e.code, text) from e
        # A mismatch means that it reads the partition as a consumer group.
        if e.code not in (Code.NOT_ALLOWED, Code.GROUP_KIND_MISMATCH):
            raise
    return topic, partition, int(time)


async def require_group(cluster: Cluster, group: str, topic: str, number: int) -> None:
    response = await cluster.ask_partition(
        topic,
        number,
        lambda t: DescribeQueueRequest(group, False, [TopicPartition(t, number)]),
        DescribeQueueResponse,
    )
    Refused.check(response.items[0].error)
