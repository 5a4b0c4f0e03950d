"""The way into a cluster."""

from __future__ import annotations

import asyncio
import ssl
from typing import Unpack

from pulsemq import _address, _failover
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster
from pulsemq._dialer import Settings
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._tasks import Closing, spawn
from pulsemq.admin import Admin
from pulsemq.consumer import Consumer
from pulsemq.group import GroupConsumer
from pulsemq.options import (
    ConnectOptions,
    ConsumerOptions,
    GroupOptions,
    ProducerOptions,
    QueueOptions,
    require_positive,
)
from pulsemq.producer import Producer
from pulsemq.queue import QueueConsumer


class Client(Closing):
    """Knows a cluster, and makes producers and consumers. One per event loop is enough."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.admin = Admin(cluster)
        self._failover = spawn(_failover.watch(cluster))

    def producer(self, **options: Unpack[ProducerOptions]) -> Producer:
        """Make a producer. What is retried is stored once."""
        return Producer(self._cluster, **options)

    def consumer(self, *topics: str, **options: Unpack[ConsumerOptions]) -> Consumer:
        """Make a consumer of all partitions of some topics. It keeps no offsets at the broker."""
        return Consumer(self._cluster, topics, options)

    def group_consumer(
        self, group: str, *topics: str, **options: Unpack[GroupOptions]
    ) -> GroupConsumer:
        """Make a member of a group, which shares the partitions of some topics."""
        return GroupConsumer(self._cluster, group, topics, **options)

    def queue_consumer(
        self, group: str, *topics: str, **options: Unpack[QueueOptions]
    ) -> QueueConsumer:
        """Make a member of a queue group, which shares the messages of some topics."""
        return QueueConsumer(self._cluster, group, topics, **options)

    async def close(self, timeout: float = 30.0) -> None:
        """Close producers within so many seconds, consumers at once, and then all connections."""
        users = self._cluster.users
        try:
            await asyncio.gather(
                *[u.close(timeout if isinstance(u, Producer) else 0) for u in users]
            )
        finally:
            self._failover.cancel()
            self._cluster.dialer.close()


async def connect(brokers: str, **options: Unpack[ConnectOptions]) -> Client:
    """Connect to a cluster, named as mq://host:port,host:port, or mqs:// for TLS.

    One broker of it is enough. It raises Unreachable with the reason when none has answered in
    time, and Refused at once when the login fails.
    """
    seeds, s = _address.parse(brokers), Settings(**options)
    require_positive(timeout=s.timeout, connect_timeout=s.connect_timeout, keepalive=s.keepalive)
    require_positive(request_timeout=s.request_timeout, metadata_age=s.metadata_age)
    if s.credentials and s.token:
        raise ValueError("both credentials and a token are given: a login takes one of them")
    if s.tls and brokers.lower().startswith("mq://"):
        raise ValueError(f"tls is given, and {brokers!r} asks for none: write mqs://")
    if brokers.lower().startswith("mqs://"):
        s.tls = s.tls or ssl.create_default_context()
    cluster = Cluster(seeds, s)
    brokers_alone = MetadataRequest(TopicSelection.NAMES, [], [], b"", 0)
    try:
        await retry(lambda: cluster.metadata(brokers_alone), s.timeout, brokers)
    except BaseException:
        cluster.dialer.close()
        raise
    return Client(cluster)
