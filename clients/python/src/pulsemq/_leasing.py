"""Being leased the records of partitions: "Queue groups" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
import math
from bisect import bisect_left
from collections.abc import Iterable
from itertools import chain
from operator import itemgetter
from time import monotonic
from typing import TYPE_CHECKING, Any

from pulsemq import _batch
from pulsemq._backoff import Backoff
from pulsemq._cluster import TOPIC_GONE, Place
from pulsemq._connection import Connection
from pulsemq._pace import Pace
from pulsemq._protocol.lease import LeasePartition, LeaseRequest, LeaseResponse
from pulsemq._protocol.leased import LeasedPush
from pulsemq._protocol.settle import Settlement
from pulsemq._protocol.shared import TopicPartition
from pulsemq._recovery import Recovery
from pulsemq._row import OFFSET
from pulsemq._settler import Done, Settler
from pulsemq._subscription import Subscription
from pulsemq._tasks import supervise
from pulsemq._wire import Malformed
from pulsemq.errors import Code, Error, PartitionError, Refused
from pulsemq.queue_message import QueueMessage

if TYPE_CHECKING:
    from pulsemq.queue import QueueConsumer

# These are retried. The next assignment or offset lookup shows what has become of the partition.
_WAIT = {*TOPIC_GONE, Code.STALE_EPOCH, Code.UNKNOWN_GROUP, Code.OFFSET_OUT_OF_RANGE}

# A stopped partition gets no push when its leader moves, and the new leader may reserve running
# jobs for only a second. Their leases are renewed at this interval to find it.
_STOPPED_RENEWAL = 0.2

_offset_of = itemgetter(OFFSET)


def _ignore(_: Error | None) -> None:
    """An outcome without which the record merely comes again."""


def give_back(messages: Iterable[QueueMessage]) -> None:
    """Release those that the application has not been given."""
    for message in [m for m in messages if m._begun is None]:
        message._settle(Settlement.RELEASE, _ignore)


def ack_unsettled(jobs: Iterable[QueueMessage], done: Done, *, deferrable: bool = False) -> int:
    """Ack the jobs that have no outcome yet, and return the number of ranges.

    done is called once for each range. A transaction decides the outcome of its own jobs.
    """
    runs: list[list[QueueMessage]] = []
    source, attempt, end = None, 0, 0
    for job in jobs:
        if job.settled or job._transaction or job._uncommitted:
            job._settle(Settlement.ACK, job._source._queue._report)
            continue
        job.settled, offset = True, job._row[OFFSET]
        if offset != end or job._source is not source or job.attempt != attempt:
            source, attempt = job._source, job.attempt
            runs.append([])
        runs[-1].append(job)
        end = offset + 1
    for run in runs:
        run[0]._source.ack_run(run, done, deferrable)
    return len(runs)


class LeasedPartition:
    """One partition under one membership. Once stopped it lives on until all is settled."""

    def __init__(
        self, queue: QueueConsumer, place: Place, owner_epoch: int, earlier: list[LeasedPartition]
    ) -> None:
        self._queue, self.place, self.owner_epoch = queue, place, owner_epoch
        self._earlier = earlier  # the same partition under earlier assignments
        self.member = queue._member.id
        self.settler = Settler(
            queue._cluster, queue._group, self.member, place, queue._idle, queue._member.fail
        )
        if queue._member.outage_max is None:  # its leases outlast any outage, so its acks must too
            self.settler.timeout = None
        self.held: dict[QueueMessage, None] = {}  # leased and not settled, in order
        self.subscription: Leasing | None = None  # the last one that it was added to
        self.attached = False  # it is there, and has taken up what an earlier connection left
        self.stopped = False
        self.suspended = False  # by a temporary error, until it is added again
        self._renew_all_at = math.inf
        self._recovery = queue._recoveries.setdefault(
            place, Recovery(queue._cluster, place, Backoff(0.05, 2.0))
        )
        # STORAGE_ERROR follows a successful LEASE, so only a delivery ends it.
        self._storage_recovery = Recovery(queue._cluster, place, Backoff(0.05, 2.0))
        self._task = supervise(self._run(), queue._member.fail)

    @property
    def busy(self) -> bool:
        removal = self.settler.after
        return bool(self.held) or self.settler.busy or bool(removal and not removal.done())

    @property
    def attaching(self) -> bool:
        """Whether its leases are about to be renewed on a new subscription."""
        return not (self.attached or self.stopped or self.suspended)

    async def _run(self) -> None:
        queue, new = self._queue, False
        while True:
            try:
                await self._lease(new)
            except Error as e:
                self.attached, self.settler.resuming = False, True
                if e.code == Code.OFFSET_OUT_OF_RANGE and not new:
                    new = True  # the group has not begun in the partition
                elif e.code == Code.STORAGE_ERROR:
                    await self._storage_recovery.wait(e)
                elif queue._cluster.is_outage(e) or e.code in _WAIT:
                    await self._recovery.wait(e)
                elif queue._member.can_resume_after(e):
                    await self._suspend(e)
                else:
                    # Later polls raise e, because applications continue after a PartitionError.
                    queue._raise_later(self._stopped_by(e))
                    queue._member.fail(e)
                    self.stop()
                    return

    def _stopped_by(self, e: Error) -> PartitionError:
        return PartitionError(self.place.topic, self.place.number, -1, True, e, needs_seek=False)

    async def _suspend(self, e: Error) -> None:
        self.suspended = True
        if e.code == Code.UNKNOWN_SUBSCRIPTION and self.subscription:
            self.subscription.forget(e)
        self._release_prefetched()
        if self._recovery.stop(e):
            self._queue._interrupted(self._stopped_by(e))
        await self._recovery.wait_to_resume()

    async def _reclaim_earlier_jobs(self) -> None:
        """Keep the broker from leasing the jobs of earlier assignments to this one."""
        for p in self._earlier:
            for message in p.held:
                if not message._extending:
                    message._keep()
        await self._queue._idle.until(lambda: not any(p.settler.busy for p in self._earlier))

    async def _lease(self, new: bool) -> None:
        queue, key = self._queue, self.place[1:]
        at = queue._member.start_of(self.place, queue._start)
        start = await queue._cluster.offset(self.place, at) if new else -1
        async with queue._cluster.leader("consume", self.place) as live:
            await self._reclaim_earlier_jobs()
            subscription = queue._subscribe(self, live)
            subscription.partitions[key] = self
            if key in subscription.added:
                await subscription.remove(key)
            request = subscription.request()
            received_end = queue._received_ends.get(self.place, 1)
            request.add = [LeasePartition(*key, -1, self.owner_epoch, start, received_end)]
            request.ack_timeout_ms, request.workers = queue._ack_timeout_ms, queue._concurrency
            ended = await subscription.add(self, request)
            subscription.added.add(key)
            self.suspended = False
            for message in self.held:
                message._keep()
            await queue._idle.until(lambda: not self.settler.busy)
            self.attached, self.settler.resuming = True, False
            self._recovery.succeeded()
            queue._grant_soon()
            await ended

    def receive(self, push: LeasedPush, source: Leasing) -> None:
        topic, _, number = self.place
        ends = self._queue._received_ends
        self._queue._active[self] = None
        absent, reason, records = Settlement.ACK, "", []  # compaction has taken it out
        try:
            batches = _batch.split(push.batches)
            records = list(chain.from_iterable(batch.rows(topic, number) for batch in batches))
        except (Malformed, ImportError) as e:  # the attempts count, so that it ends as dead
            absent, reason = Settlement.NACK, f"the message could not be decoded: {e}"[:256]
            self._queue._report(Error(f"topic {topic!r} partition {number}: {reason}"))
        for lease in push.leases:
            self._storage_recovery.succeeded()
            ends[self.place] = max(ends.get(self.place, 1), lease.next_offset)
            offsets = range(lease.base_offset, lease.next_offset)
            start = bisect_left(records, offsets.start, key=_offset_of)
            leased = records[start : bisect_left(records, offsets.stop, key=_offset_of)]
            jobs = QueueMessage._for_lease(self, leased, lease, push.timeout_ms / 1000)
            self.held.update(dict.fromkeys(jobs))
            self._queue._ready.extend(jobs)
            if source is not self.subscription:  # the new leader was told that they never arrived
                give_back(jobs)
            if len(leased) < len(offsets):
                for offset in set(offsets).difference(map(_offset_of, leased)):
                    self.settler.add(offset, (lease.attempt, absent, 0, reason), _ignore)
        if self.stopped:
            self._release_prefetched()
        self._queue._arrived.notify()

    def forget(self, message: QueueMessage) -> None:
        self.held.pop(message, None)
        queue = self._queue
        if message._begun is None:
            queue._stale = True
        else:
            queue._pace.finished(1, len(message.value or b""), message._arrived_at, monotonic())
            queue._grant_soon()

    def ack_run(self, run: list[QueueMessage], done: Done, deferrable: bool) -> None:
        """Ack jobs that have consecutive offsets and the same attempt, as one range."""
        size, held = 0, self.held
        for job in run:
            held.pop(job, None)
            size += len(job.value or b"")
        self._queue._pace.finished(len(run), size, run[0]._arrived_at, monotonic())
        self._queue._grant_soon()
        what = (run[0].attempt, Settlement.ACK, 0, "")
        self.settler.add(run[0]._row[OFFSET], what, done, len(run), deferrable)

    def tick(self, now: float) -> None:
        """See to the leases of which half has passed."""
        if self.attaching:
            for message in [m for m in self.held if m._begun is not None]:
                message._lose_if_expired(now)
        due = now
        # On a slow link, overlapping extensions would keep the settler from becoming idle.
        if now >= self._renew_all_at and not any(m._extending for m in self.held):
            due, self._renew_all_at = math.inf, now + _STOPPED_RENEWAL
        for message in [m for m in self.held if m._extend_at <= due and not m._extending]:
            if message._begun is None:
                give_back([message])
            elif now - message._begun > self._queue._handle_timeout:
                if not message._is_leased(now):  # until then, it may still finish
                    message._lose("it has outlasted handle_timeout")
            elif not self.attaching:
                message._keep()

    def stop(self) -> None:
        if self.stopped:
            return
        self.stopped, self._earlier = True, []
        self._queue._active[self] = None
        self._renew_all_at = monotonic() + _STOPPED_RENEWAL
        self._task.cancel()
        if self.subscription:
            # Before that is done, what is released would be leased to this member again.
            self.settler.stop(self.subscription.remove(self.place[1:]))
            self.subscription.end(self, Error("the partition was revoked"))
        self._release_prefetched()

    def _release_prefetched(self) -> None:
        give_back(self.held)
        self._queue._grant_soon()  # the other partitions need the credit that these jobs used


class Leasing(Subscription[LeasedPartition]):
    """The subscription of one membership with one broker."""

    def __init__(self, live: Connection, group: str, member: str, pace: Pace) -> None:
        super().__init__(live, LeaseRequest(0, group, member, [], [], 0, 0, False), LeaseResponse)
        self.key = (live.hello.node_id, member)
        self.partitions: dict[tuple[bytes, int], LeasedPartition] = {}
        self.added: set[tuple[bytes, int]] = set()  # adding one of these again would be an error
        self.unknown = False
        self._credit = 0  # granted and not used yet
        self._pace = pace
        self._measure(self._opened)

    def request(self) -> LeaseRequest:
        return LeaseRequest(self.id, "", "", [], [], 0, 0, False)

    def remove(self, key: tuple[bytes, int]) -> asyncio.Future[Any]:
        """Stop leasing from a partition. Its leases stay valid."""

        def responded(_: object) -> None:
            if not response.cancelled() and not response.exception():
                self.added.discard(key)

        request = self.request()
        request.remove = [TopicPartition(*key)]
        response = self.change(request)
        response.add_done_callback(responded)
        return response

    def forget(self, error: Error) -> None:
        """Give up a subscription that the broker no longer knows."""
        if not self.unknown:
            self.unknown = True
            self._listen(error)
            self.close(release=True)

    def grant(self, room: int) -> None:
        """Let the broker lease so many more than are here."""
        request = self.request()
        request.credit_records = more = room - self._credit
        if more > 0:
            self._credit = room

            def answered(answer: asyncio.Future[Any]) -> None:
                if isinstance(error := answer.exception(), Error):
                    self._credit -= more
                    if not error.retriable:  # the partitions report it and back off
                        self._listen(error)

            response = self.change(request)
            response.add_done_callback(answered)
            self._measure(response)

    def _measure(self, response: asyncio.Future[Any]) -> None:
        """Time a request that has just been sent."""
        sent = monotonic()

        def responded(_: object) -> None:
            if not response.cancelled() and not response.exception():
                self._pace.responded(self.key[0], sent, monotonic())

        response.add_done_callback(responded)

    def receive(self, payload: bytes) -> None:
        push = LeasedPush.decode(payload)
        count = sum(max(lease.next_offset - lease.base_offset, 0) for lease in push.leases)
        if count > self._credit:
            raise Malformed(f"the broker leased {count} jobs; the limit was {self._credit}")
        self._credit -= count
        if partition := self.partitions.get((bytes(push.topic_id), push.partition)):
            partition.receive(push, self)
            if push.error:
                self.added.discard(partition.place[1:])
                self.end(partition, Refused(push.error))

    def close(self, release: bool) -> asyncio.Future[Any]:
        request = self.request()
        request.close, request.release = True, release
        self.live.listeners.pop(self.id, None)
        return self.change(request)
