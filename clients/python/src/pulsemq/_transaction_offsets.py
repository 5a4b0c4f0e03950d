"""A consumer group's offsets in a transaction.

Once a transaction has acked a record, the consumer stops committing that partition itself. It
resumes after the transaction has committed, or after it has rewound the partition. See
docs/protocol/behaviour.md.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from pulsemq._backoff import retry
from pulsemq._partition import Partition, key_of
from pulsemq._protocol.commit_offset import (
    CommitOffsetItem,
    CommitOffsetRequest,
    CommitOffsetResponse,
)
from pulsemq._protocol.shared import TransactionRef
from pulsemq._tasks import spawn
from pulsemq.errors import Code, Refused, Unfinished
from pulsemq.record import Record

if TYPE_CHECKING:
    from pulsemq.group import GroupConsumer


class StagedOffset:
    """The offset that a transaction commits for one partition."""

    def __init__(self, consumer: GroupConsumer, p: Partition) -> None:
        self._consumer, self._partition = consumer, p
        self.offset = self.epoch = -1
        self.acked: list[int] = []  # an abort opens these messages again
        self._unfinished: Unfinished | None = None  # at the time of a seek

    async def require_finished(self) -> None:
        """Raise Unfinished if the offset is past a message that nobody has acked."""
        consumer, p = self._consumer, self._partition
        await consumer._asked.until(lambda: all(c.partition is not p for c in consumer._sending))
        consumer._apply_acks()
        if self._unfinished:
            raise self._unfinished
        if p.acks.open is self and p.processed < self.offset:
            when = "before a transaction committed a later offset"
            advice = "Add tx.ack(record, consumer) for every message"
            raise Unfinished(*key_of(p), p.processed, when, advice)

    async def before_seek(self) -> None:
        """Check the open messages now, because a seek forgets them. The commit raises the error."""
        try:
            await self.require_finished()
        except Unfinished as e:
            self._unfinished = e

    async def write(self, ref: TransactionRef) -> None:
        consumer, p = self._consumer, self._partition
        item = CommitOffsetItem(*p.place[1:], p.owner_epoch, self.offset, self.epoch, "")
        request = CommitOffsetRequest(consumer._member.group, False, [item], transaction=ref)

        async def attempt() -> None:
            async with consumer._cluster.leader("produce", p.place) as live:
                Refused.check((await live.ask(request, CommitOffsetResponse)).items[0].error)

        try:
            await retry(attempt, consumer._cluster.settings.request_timeout)
        except Refused as e:
            if e.code == Code.STALE_EPOCH:
                spawn(consumer._lose(p))
            raise

    def end(self, committed: bool, unknown: bool) -> None:
        """Record the transaction's outcome in the consumer."""
        consumer, p = self._consumer, self._partition
        consumer._heard = monotonic()
        consumer._asked.notify()  # a rebalance may be waiting
        if p.acks.open is not self:
            return  # the application has called seek
        p.acks.open = None
        if committed:
            p.acks.acked, p.committed = self.offset, max(p.committed, self.offset)
        else:
            for offset in self.acked:
                if offset < p.position:
                    p.open.reopen(offset, monotonic())
            p.acks.unknown = self.offset if unknown else None
            _fail(p, self.offset - 1)
        if p.acks.rewind:
            consumer._rewind_soon()


def stage(staged: set[StagedOffset], consumer: GroupConsumer, record: Record) -> None:
    """Add the offset after a record to a transaction's offsets."""

    def rejection(why: str, code: int = Code.INVALID_TRANSACTION_STATE) -> Refused:
        where = f"offset {record.offset} of topic {record.topic!r} partition {record.partition}"
        return Refused.of(code, f"cannot ack {where}: {why}")

    p = consumer._partitions.get((record.topic, record.partition))
    if p is None:
        raise rejection("the consumer does not own the partition", Code.STALE_EPOCH)
    consumer._heard, acks = monotonic(), p.acks
    consumer._apply_acks()
    consumer._touched.add(p)
    if record.offset < max(acks.began, acks.acked):
        raise rejection("the consumer has already committed or skipped it")
    if record.offset >= p.position:
        raise rejection("the consumer has moved back, and will deliver the record again")
    if acks.open and acks.open not in staged:
        _fail(p, record.offset)
        raise rejection("another transaction is open on the partition; process it in order")
    if acks.unknown is not None:
        raise rejection("the outcome of an earlier transaction is unknown; poll again")
    retried = acks.open and acks.open.offset > acks.failed
    if p.awaits_retry() and record.offset > acks.failed and not retried:
        raise rejection("the transaction for an earlier record was aborted; poll again")
    if record.offset not in p.open and not (acks.open and record.offset in acks.open.acked):
        raise rejection("it was already acked, so an abort could not redeliver it")
    if not acks.open:
        acks.open = StagedOffset(consumer, p)
        staged.add(acks.open)
    acks.open.acked.append(record.offset)
    p.open.close(record.offset, record.offset + 1)
    consumer._looped = None
    consumer._backoff.reset()
    if record.offset >= acks.open.offset:
        consumer._prefetched.advance(p)
        acks.open.offset = p.gap.stop if record.offset + 1 in p.gap else record.offset + 1
        acks.open.epoch = p.position_epoch if p.position == acks.open.offset else -1
    consumer._begin_acking()


def rewind_unprocessed(consumer: GroupConsumer) -> None:
    """Make the next poll rewind every partition that has open messages.

    An aborted transaction's block may have failed before it acked them. A partition with an open
    transaction is left to that transaction.
    """
    consumer._apply_acks()
    for p in consumer._partitions.values():
        if p.open and not p.acks.blocked:
            _fail(p, -1)  # no record has failed, so any of them can be acked
            consumer._touched.add(p)
            consumer._rewind_soon()


def _fail(p: Partition, offset: int) -> None:
    """Note that the transaction for a record did not commit."""
    if not p.awaits_retry() or offset < p.acks.failed:
        p.acks.failed = offset
    p.acks.rewind = True
