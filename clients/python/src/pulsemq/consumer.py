"""Reading partitions without a group."""

import asyncio
import contextlib
from functools import partial

from pulsemq._arguments import require_topics
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._partition import Partition
from pulsemq._reading import Reading
from pulsemq._tasks import shared, supervise
from pulsemq.errors import Error
from pulsemq.options import ConsumerOptions


class Consumer(Reading):
    """Reads all partitions of its topics. Use it as `async for record in consumer`.

    Each partition's messages arrive in order. The consumer does not commit offsets: to resume after
    a restart, store the offsets with your results and call seek.
    """

    def __init__(self, cluster: Cluster, topics: tuple[str, ...], options: ConsumerOptions) -> None:
        require_topics(topics)
        if not topics:
            raise ValueError("no topic was given")
        super().__init__(cluster, None, options)
        self._topics = topics
        self._starting: asyncio.Task[None] | None = None
        self._growing: asyncio.Task[None] | None = None

    async def begin(self) -> None:
        """Resolve the start offsets now. Otherwise this happens on the first read."""
        # The task outlives a poll that times out, so even the shortest polls make progress.
        starting = self._starting = self._starting or shared(self._start())
        if not starting.done():
            await asyncio.wait([starting])
        if not self._closed:
            if self._starting is starting and starting.exception():
                self._starting = None
            starting.result()

    async def _start(self) -> None:
        seconds = self._cluster.settings.request_timeout
        for name in self._topics:
            await retry(partial(self._add, name), seconds, retriable=self._cluster.is_outage)
        # Fetch only now, so that the offset lookups don't share a slow link with downloads.
        for p in self._partitions.values():
            self._fetcher.start(p)
        self._begun, self._growing = True, supervise(self._grow(), self._fail)

    def _select(self, places: list[Place]) -> list[Place]:
        """Return the partitions to read."""
        return places

    async def _add(self, name: str) -> None:
        places = self._select((await self._cluster.topic(name, refresh=True)).places)
        new = [Partition(place) for place in places if (name, place.number) not in self._partitions]
        if self._begun:  # the topic has gained them, so all of their records are new
            for p in new:
                p.move(0)
                p.from_earliest = True
        errors = await asyncio.gather(*map(self._locate, new), return_exceptions=True)
        for p in new:
            if p.located and not self._closed:
                self._partitions[name, p.place.number] = p
                if self._begun:
                    self._fetcher.start(p)
        for error in filter(None, errors):
            raise error

    async def _grow(self) -> None:
        while not self._closed:
            await asyncio.sleep(self._cluster.settings.metadata_age)
            for name in self._topics:
                with contextlib.suppress(Error):  # the partitions that are read tell it
                    await self._add(name)

    async def close(self, timeout: float = 0) -> None:
        """Stop reading immediately and end any loop over the consumer."""
        for task in filter(None, (self._starting, self._growing)):
            task.cancel()
        self._stop_reading()
        self._cluster.users.discard(self)
