"""Reading one partition on demand.

A Consumer reads ahead and can't tell when it has reached the end. The registry and basic_get need
to know that, and a private queue that nobody consumes should cause no traffic.
"""

from functools import partial

from pulsemq import _batch
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._partitioner import partition_for
from pulsemq._protocol.describe_topic import DescribeTopicRequest, DescribeTopicResponse
from pulsemq._protocol.fetch import FetchRequest, FetchResponse
from pulsemq.errors import Code, Refused
from pulsemq.options import Start
from pulsemq.record import Record

FETCH_WAIT = 5.0  # seconds, for a long poll
_FETCH_BYTES = 256 << 10


class Cursor:
    """A position in a partition. Concurrent reads return each record once, in order."""

    def __init__(self, cluster: Cluster, place: Place, position: int, start: Start) -> None:
        self.cluster, self.place, self.position = cluster, place, position
        self._start: Start = start
        self.at_end = False  # as of the last read

    @classmethod
    async def open(cls, cluster: Cluster, topic: str, at: Start, key: bytes = b"") -> Cursor:
        """Return a cursor in the partition that stores a key."""

        async def attempt() -> Cursor:
            places = (await cluster.topic(topic)).places
            place = places[partition_for(key, len(places))]
            return cls(cluster, place, await cluster.offset(place, at), at)

        return await retry(attempt, cluster.settings.request_timeout)

    async def read(self, wait: float = 0) -> list[Record]:
        """Return the next records, and wait up to wait seconds if there are none."""
        return await retry(partial(self._read, wait), self.cluster.settings.request_timeout)

    async def _topic_exists(self) -> bool:
        """Look up the topic by name. Only that tells a missing permission from a deleted topic."""
        request = DescribeTopicRequest(self.place.topic, bytes(16))
        found = await (await self.cluster.any()).ask(request, DescribeTopicResponse)
        return found.topic_id == self.place.topic_id

    async def _read(self, wait: float) -> list[Record]:
        topic, topic_id, number = self.place
        limits = (1 if wait else 0, round(wait * 1000), _FETCH_BYTES, 0)
        request = FetchRequest(topic_id, number, -1, self.position, -1, *limits)
        try:
            async with self.cluster.leader("consume", self.place) as live:
                answer = await live.ask(request, FetchResponse, wait)
        except Refused as e:
            if e.code == Code.UNKNOWN_TOPIC and await self._topic_exists():
                raise Refused.of(Code.PARTITION_UNAVAILABLE, e.details.text) from e
            if e.code != Code.OFFSET_OUT_OF_RANGE:
                raise
            earliest = await self.cluster.offset(self.place, "earliest")
            if self.position < earliest:  # retention has passed this position
                self.position = earliest
            else:
                # The partition has lost its last records. A private queue continues at the end, so
                # that it repeats no old commands. The registry reads every entry again.
                self.position = await self.cluster.offset(self.place, self._start)
            self.at_end = False
            return []
        batches = list(_batch.split(answer.batches))
        records = [
            r for b in batches for r in b.records(topic, number) if r.offset >= self.position
        ]
        if batches:  # expired messages leave batches without records
            self.position = max(self.position, batches[-1].next)
        self.at_end = not batches or self.position >= answer.high_watermark
        return records
