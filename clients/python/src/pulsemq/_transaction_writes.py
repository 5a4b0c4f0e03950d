"""The batches and job acks of a transaction: "Writing" in docs/protocol/behaviour.md."""

from collections.abc import Iterable, Iterator
from functools import partial

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._protocol.produce import Acks, ProduceRequest, ProduceResponse
from pulsemq._protocol.settle import SettledRange, Settlement, SettleRequest, SettleResponse
from pulsemq._protocol.shared import TransactionRef
from pulsemq._sender import DURABILITY, Batch, for_one_message
from pulsemq._settler import RANGES_MAX
from pulsemq.errors import Code, Error, Refused
from pulsemq.queue_message import QueueMessage
from pulsemq.record import Result

BATCH_BYTES_MAX, BATCH_RECORDS_MAX = 256 << 10, 8192


class Destination:
    """A partition that a transaction sends to."""

    def __init__(self, cluster: Cluster, topic: str, number: int) -> None:
        self._cluster, self._topic, self._number = cluster, topic, number
        self.batch: Batch | None = None  # the buffered messages
        self._sequence = 0
        self._stored: list[tuple[range, Result]] = []  # the parts of the batch that are written

    def restart(self) -> None:
        """Prepare to write the batch again under another name."""
        self._sequence, self._stored = 0, []

    def report(self, error: Exception | None) -> None:
        """Pass the batch's result to the interceptors, and discard the batch."""
        if self.batch and error:
            self.batch.outcome.set(range(self.batch.count), error)
        elif self.batch:
            for indexes, result in self._stored:
                self.batch.outcome.set(indexes, result)
        self.batch, self._stored = None, []

    async def write(self, batch: Batch, ref: TransactionRef) -> None:
        """Write a batch. If it is too large for the topic, write its halves in order."""
        packed = batch.build("none", (ref.producer_id, ref.producer_epoch, self._sequence))
        attempt = partial(self._produce, packed, ref)
        seconds = self._cluster.settings.request_timeout
        try:
            try:
                result = await retry(attempt, seconds)
            except Refused as e:
                if e.code != Code.UNKNOWN_TOPIC:
                    raise
                result = await retry(attempt, seconds)  # the topic may have been recreated
        except Refused as e:
            if e.code != Code.BATCH_TOO_LARGE:
                raise
            if batch.count == 1:
                raise for_one_message(e) from None
            for half in batch.split(BATCH_BYTES_MAX, (batch.count + 1) // 2):
                await self.write(half, ref)
        else:
            self._sequence = (self._sequence + batch.count) % 2**31
            self._stored.append((range(batch.first, batch.first + batch.count), result))

    async def _produce(self, packed: bytes, ref: TransactionRef) -> Result:
        place = Place(self._topic, (await self._cluster.topic(self._topic)).id, self._number)
        request = ProduceRequest(*place[1:], -1, Acks.DURABLE, 0, transaction=ref, batch=packed)
        async with self._cluster.leader("produce", place) as live:
            stored = await live.ask(request, ProduceResponse)
        durability = DURABILITY.get(stored.durability, "none")
        return Result(self._topic, self._number, stored.base_offset, durability, stored.duplicate)


def hold_requests(
    jobs: Iterable[QueueMessage], ref: TransactionRef
) -> Iterator[tuple[Place, SettleRequest]]:
    """Return the requests that ask the brokers to hold jobs until the transaction ends."""
    holders: dict[tuple[str, str, Place], list[SettledRange]] = {}
    for job in sorted(jobs, key=lambda job: job.record.offset):
        source, offset = job._source, job.record.offset
        ranges = holders.setdefault((source._queue._group, source.member, source.place), [])
        if ranges and (ranges[-1].next_offset, ranges[-1].attempt) == (offset, job.attempt):
            ranges[-1].next_offset += 1
        else:
            ranges.append(SettledRange(offset, offset + 1, job.attempt, Settlement.ACK, 0, ""))
    for (group, member, place), ranges in holders.items():
        for first in range(0, len(ranges), RANGES_MAX):
            some = ranges[first : first + RANGES_MAX]
            yield place, SettleRequest(group, member, *place[1:], some, transaction=ref)


async def hold(cluster: Cluster, place: Place, request: SettleRequest) -> None:
    """Raise an error unless the broker holds every job in the request."""

    async def attempt() -> None:
        async with cluster.leader("produce", place) as live:
            results = (await live.ask(request, SettleResponse)).ranges
            for result in results:
                Refused.check(result.error)
        if len(results) != len(request.ranges):
            raise Error(f"the broker returned {len(results)} of {len(request.ranges)} results")

    await retry(attempt, cluster.settings.request_timeout)
