"""The topics that exist when a group member starts."""

from contextlib import suppress
from functools import partial

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster, Place
from pulsemq._protocol.describe_topic import DescribeTopicRequest, DescribeTopicResponse
from pulsemq._tasks import log
from pulsemq.errors import Code, Error

# Above this many topics, a member lists all topics instead of looking up each one.
_LOOKUPS_MAX = 100


class KnownTopics:
    """Starting at the latest record applies only to the partitions that these topics had."""

    def __init__(self, cluster: Cluster, group: str) -> None:
        self._cluster, self._group = cluster, group
        self._topics: dict[str, tuple[bytes, int]] = {}  # the ID and the partition count
        self._listed = False

    def is_new(self, place: Place) -> bool:
        """Return whether a partition is known to have been created after load."""
        if place.topic not in self._topics:
            return self._listed
        topic_id, partitions = self._topics[place.topic]
        return topic_id != place.topic_id or place.number >= partitions

    async def load(self, names: list[str], pattern: str) -> None:
        """Record the current topics, and warn about missing ones. This waits out an outage."""
        if pattern or len(names) > _LOOKUPS_MAX:
            with suppress(Error):
                found = await retry(self._cluster.all_topics)
                self._topics = {t.name: (bytes(t.topic_id), len(t.partitions)) for t in found}
                self._listed = True
        for name in names:
            if name not in self._topics:
                with suppress(Error):  # joining or reading reports it
                    self._topics[name] = await retry(partial(self._look_up, name))

    async def warn_of_missing(self, names: list[str]) -> None:
        """Check the first topics once. The broker logs those further down the list."""
        for name in names[:_LOOKUPS_MAX]:
            with suppress(Error):
                await self._describe(name)

    async def _look_up(self, name: str) -> tuple[bytes, int]:
        try:
            return await self._describe(name)
        except Error as e:
            if e.retriable:
                raise
        topic = await self._cluster.topic(name, refresh=True)
        return topic.id, len(topic.places)

    async def _describe(self, name: str) -> tuple[bytes, int]:
        # Unlike METADATA, DESCRIBE_TOPIC never creates the topic.
        live = await self._cluster.any("coordinate")
        try:
            found = await live.ask(DescribeTopicRequest(name, bytes(16)), DescribeTopicResponse)
        except Error as e:
            if e.code != Code.UNKNOWN_TOPIC:
                raise
            log.warning("topic %r does not exist; group %r is waiting", name, self._group)
            return b"", 0
        return bytes(found.topic_id), len(found.partitions)
