"""Fetching and committing a group's offsets."""

import asyncio
import contextlib
from collections.abc import Coroutine
from functools import partial

from pulsemq._acking import Acking
from pulsemq._backoff import follow_redirects, retry
from pulsemq._cluster import TOPIC_GONE, Cluster
from pulsemq._commit_requests import CommitRequests
from pulsemq._member import Member
from pulsemq._partition import Partition, key_of
from pulsemq._protocol.commit_offset import CommitOffsetItem
from pulsemq._protocol.fetch_offsets import (
    FetchOffsetsItem,
    FetchOffsetsRequest,
    FetchOffsetsResponse,
)
from pulsemq._recovery import Recovery
from pulsemq._tasks import result_of, shared, spawn, within
from pulsemq.errors import Code, Error, Refused
from pulsemq.options import ConsumerOptions, Start

# Refusals of a commit after which the next assignment tells more.
_TOLD_OTHERWISE = {Code.STALE_EPOCH, *TOPIC_GONE}

# How often manual mode commits its acks, in seconds. It is the default of commit_interval.
_MANUAL_COMMIT_INTERVAL = 1.0


class Committing(Acking):
    """Reads from a group's committed offsets, and commits the acked messages."""

    _member: Member

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        options: ConsumerOptions,
        rebalance_timeout: float,
        commit_interval: float | None,
        commit_start: bool,
    ) -> None:
        super().__init__(cluster, group, options)
        self._rebalance_timeout, self._manual = rebalance_timeout, commit_interval is None
        self._commit_interval = commit_interval or _MANUAL_COMMIT_INTERVAL
        self._commits = CommitRequests(group)
        self._stores_start = commit_start  # even before manual mode's first ack
        self._starts: set[asyncio.Task[None]] = set()  # the commits of starts, which close awaits

    def _lose(self, p: Partition) -> Coroutine[None, None, None]:
        """Stop reading a partition after STALE_EPOCH. The result calls on_lost."""
        raise NotImplementedError

    def _is_polling(self) -> bool:
        """Return whether a poll or a loop is waiting for messages."""
        raise NotImplementedError

    def _owned(self, partitions: list[Partition]) -> list[Partition]:
        return [p for p in partitions if self._partitions.get(key_of(p)) is p]

    def _interrupted(self, error: Error) -> None:
        if not self._cluster.is_outage(error):
            self._raise_later(error)

    def _start_of(self, p: Partition) -> Start:
        return self._member.start_of(p.place, self._fetcher.start_at)

    async def _locate(self, p: Partition) -> None:
        """Learn how far a partition was read, which ends the right of its former owner."""
        item = FetchOffsetsItem(p.place.topic_id, p.place.number, p.owner_epoch)
        async with self._cluster.leader("consume", p.place) as live:
            request = FetchOffsetsRequest(self._member.group, False, [item])
            found = (await live.ask(request, FetchOffsetsResponse)).items[0]
            if found.error.code == Code.STALE_EPOCH:
                spawn(self._lose(p))
                await asyncio.Future()  # _lose has canceled this task
            if found.error.code != Code.OFFSET_OUT_OF_RANGE:
                Refused.check(found.error)
        p.committed = found.committed
        new = found.committed < 0 and p.position < 0
        if p.position < 0:  # else the application has sought
            p.move(found.committed, found.last_epoch)
        if p.acks.unknown is not None:  # the broker has waited for that transaction to end
            p.acks.acked = max(p.acks.acked, min(found.committed, p.acks.unknown))
            p.acks.unknown, p.acks.rewind = None, False
            p.move(p.resume_offset())
        await super()._locate(p)
        if p.acks.began < 0:
            p.acks.began = p.position
        if new and self._fetcher.start_at != "earliest":
            p.start = p.position
            self._commit_start(p)

    @property
    def _group_commits(self) -> bool:
        """Manual mode waits for the first ack, because commit_start may forbid a commit."""
        return self._has_acked or not self._manual

    def _begin_acking(self) -> None:
        began = self._group_commits
        super()._begin_acking()
        for p in () if began or self._stores_start else self._partitions.values():
            self._commit_start(p)

    def _commit_start(self, p: Partition) -> None:
        """Store the start, or the next owner would skip the messages that arrive until then."""
        if (self._stores_start or self._group_commits) and p.start > p.committed:
            commit = partial(self._commit, p, p.start)
            task = shared(retry(commit, self._rebalance_timeout, retriable=lambda e: e.temporary))
            self._starts.add(task)
            task.add_done_callback(self._starts.discard)

    async def _continue_at(self, p: Partition, offset: int) -> None:
        """Commit the offset after a gap, so that a program that exits on the error can restart."""
        self._apply_acks()
        await super()._continue_at(p, offset)
        stores_start = self._stores_start and self._fetcher.start_at != "earliest"
        if (self._group_commits or stores_start) and not (p.open or p.collected):
            committing = shared(follow_redirects(partial(self._commit, p, offset)))
            with contextlib.suppress(Error):  # a restart then reports the gap again
                await within(self._rebalance_timeout / 4, result_of(committing))

    def _uncommitted(self) -> list[Partition]:
        """Return the partitions that may need a commit, without visiting the idle ones."""
        self._apply_acks()
        pending = self._owned(
            [
                p
                for p in self._touched
                if p.position > p.committed
                or p.open
                or p.collected
                or p.acks.blocked
                or p is self._at_hand
            ]
        )
        self._touched = set(pending)
        return pending

    async def _commit_all(
        self, partitions: list[Partition], *, deferrable: bool = False
    ) -> list[BaseException]:
        commit = partial(self._commit, deferrable=deferrable)
        commits = (follow_redirects(partial(commit, p)) for p in partitions)
        return [error for error in await asyncio.gather(*commits, return_exceptions=True) if error]

    async def _commit(
        self, p: Partition, start: int | None = None, *, deferrable: bool = False
    ) -> None:
        """Commit the processed offset, or else the offset where reading starts."""
        offset, epoch = (p.processed, p.processed_epoch) if start is None else (start, -1)
        if start is None and (collected := p.collected.first(p.committed)):
            offset, epoch = min((offset, epoch), collected)
        for call in p.earlier_calls:
            offset, epoch = min((offset, epoch), (call.offsets.start, -1))
        if not p.located or offset <= p.committed or (p.acks.blocked and start != p.start):
            return
        item = CommitOffsetItem(*p.place[1:], p.owner_epoch, offset, epoch, "")
        await self._cluster.fail_if_down("consume", p.place)  # waiting would delay the others
        async with self._cluster.leader("consume", p.place) as live:
            error = await self._commits.commit(live, item, deferrable)
            if error.code == Code.STALE_EPOCH:
                await asyncio.shield(spawn(self._lose(p)))  # it cancels a handler that commits
            if not error.offsets or offset >= error.offsets.earliest:  # else nothing is before it
                Refused.check(error)
        p.committed = max(p.committed, offset)
        self._asked.notify()  # a rebalance may be waiting

    async def _commit_often(self) -> None:
        recovery = Recovery(self._cluster, f"the commits of group {self._group!r}")
        seen: set[int | None] = set()  # the codes since all commits last succeeded
        while True:
            await asyncio.sleep(self._commit_interval)
            self._apply_acks()
            if self._manual and self._is_polling() and (overdue := self._overdue()):
                self._raise_later(overdue)
            if not self._group_commits:
                continue
            failures = await self._commit_all(self._uncommitted(), deferrable=not self._closed)
            errors = {e.code: e for e in failures if isinstance(e, Error)}
            if not errors:
                seen.clear()
                recovery.succeeded()
            for code, e in errors.items():
                if code in seen:
                    recovery.warn(e)
                elif isinstance(e, Refused) and code not in _TOLD_OTHERWISE:
                    self._interrupted(e)
                seen.add(code)
