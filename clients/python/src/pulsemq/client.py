"""Connecting to a cluster."""

import asyncio
import ssl
import sys
from typing import Any, Unpack, overload

from pulsemq import _address
from pulsemq._arguments import require_producer_topic
from pulsemq._backoff import retry
from pulsemq._cluster import Cluster
from pulsemq._dialer import Settings, is_token_failure, require_safe_for_token
from pulsemq._exit_flush import ExitFlush
from pulsemq._leader_watch import LeaderWatch
from pulsemq._login import TOKEN_TIMEOUT
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._tasks import Closing
from pulsemq._transaction_names import Names
from pulsemq.admin import Admin
from pulsemq.consumer import Consumer
from pulsemq.errors import Unreachable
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
from pulsemq.requester import Requester
from pulsemq.serializer import Serializer, serializer_for
from pulsemq.transaction import Transaction
from pulsemq.typed_producer import TypedProducer


class Client(Closing):
    """Creates producers and consumers that share its connections. Use one per event loop."""

    admin: Admin = object.__new__(Admin)  # a placeholder that create_autospec can inspect
    """Manages topics and groups."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._names = Names(cluster)
        self.admin = Admin(cluster, self._names)
        self._leader_watch = LeaderWatch(cluster)
        self._exit_flush = ExitFlush(cluster, self._producers)

    def _producers(self) -> list[Producer]:
        return [user for user in self._cluster.users if isinstance(user, Producer)]

    @overload
    def producer(self, **options: Unpack[ProducerOptions]) -> Producer: ...

    @overload
    def producer(self, topic: str, **options: Unpack[ProducerOptions]) -> TypedProducer[Any]: ...

    @overload
    def producer[T](
        self, topic: str, kind: type[T] | Serializer[T], **options: Unpack[ProducerOptions]
    ) -> TypedProducer[T]: ...

    def producer(
        self, topic: str | None = None, kind: Any = object, **options: Unpack[ProducerOptions]
    ) -> Producer | TypedProducer[Any]:
        """Create a producer. It is idempotent, so retries do not duplicate messages.

        With a topic, the producer sends objects to that topic. They are sent as JSON unless kind is
        a Serializer. If kind is a type, type checkers verify what you send.
        """
        require_producer_topic(topic, kind)
        producer = Producer(self._cluster, **options)
        return producer if topic is None else TypedProducer(producer, topic, serializer_for(kind))

    def transaction(self, *, timeout: float | None = None) -> Transaction:
        """Create a transaction for an async with block.

        The broker aborts the transaction timeout seconds after its first write. The default is 10.
        Writes are buffered, so the time usually starts when the block ends.
        """
        return Transaction(self._cluster, self._names, timeout)

    def requester(self, reply_topic: str) -> Requester:
        """Create a requester. Any number of requesters can share a reply topic."""
        return Requester(self._cluster, reply_topic)

    def consumer(self, *topics: str, **options: Unpack[ConsumerOptions]) -> Consumer:
        """Create a consumer that reads all partitions of the topics and commits no offsets."""
        return Consumer(self._cluster, topics, options)

    def group_consumer(
        self, group: str, *topics: str, **options: Unpack[GroupOptions]
    ) -> GroupConsumer:
        """Create a member of a consumer group. The members divide the partitions among them."""
        return GroupConsumer(self._cluster, group, topics, **options)

    def queue_consumer(
        self, group: str, *topics: str, **options: Unpack[QueueOptions]
    ) -> QueueConsumer:
        """Create a worker in a queue group. Each job goes to one of the group's workers."""
        return QueueConsumer(self._cluster, group, topics, **options)

    def _before_close(self, caller: object, raised: BaseException | None) -> None:
        for user in self._cluster.users:
            if isinstance(user, QueueConsumer):
                user._before_close(caller, raised)

    async def close(self, timeout: float = 30.0) -> None:
        """Close all producers, consumers and connections.

        Producers get timeout seconds to flush. Consumers are closed immediately. Open transactions
        abort, and those that are committing raise OutcomeUnknown.

        Raises SendsFailed as Producer.flush does, for all producers together. The client is closed
        even then.
        """
        self._before_close(asyncio.current_task(), sys.exception())
        try:
            # Consumers close first, because a rebalance callback may still send messages.
            consumers = [user for user in self._cluster.users if not isinstance(user, Producer)]
            errors = await asyncio.gather(*(c.close(0) for c in consumers), return_exceptions=True)
            await asyncio.gather(*(p._shut_down(timeout) for p in self._producers()))
            if self._cluster.unreported:
                await asyncio.sleep(0)  # the tasks that await these messages get their errors first
            self._cluster.unreported.report()
            for error in errors:
                if isinstance(error, BaseException):
                    raise error
        finally:
            self._leader_watch.cancel()
            self._exit_flush.cancel()
            self._cluster.dialer.close()


async def connect(brokers: str, **options: Unpack[ConnectOptions]) -> Client:
    """Connect to a cluster at mq://host:port,host:port, or mqs://host:port for TLS.

    One broker is enough, because the client discovers the others. Raises Unreachable if no broker
    responds in time, and raises Refused immediately if authentication fails.
    """
    seeds, s = _address.parse(brokers), Settings(**options)
    require_positive(timeout=s.timeout, connect_timeout=s.connect_timeout, keepalive=s.keepalive)
    require_positive(request_timeout=s.request_timeout, metadata_age=s.metadata_age)
    if s.credentials and s.token:
        raise ValueError("credentials and token cannot be combined; pass one of them")
    if s.tls and brokers.lower().startswith("mq://"):
        raise ValueError(f"tls is set, but {brokers!r} is not a TLS address; use mqs://")
    if brokers.lower().startswith("mqs://"):
        s.tls = s.tls or ssl.create_default_context()
    for seed in seeds:
        require_safe_for_token(s, seed)
    cluster = Cluster(seeds, s)
    cluster.dialer.keepalive_fixed = "keepalive" in options
    brokers_alone = MetadataRequest(TopicSelection.NAMES, [], [], b"", 0)
    try:
        await retry(lambda: cluster.metadata(brokers_alone), s.timeout, brokers)
    except BaseException as e:
        cluster.dialer.close()
        if isinstance(e, Unreachable) and cluster.dialer.awaiting_token and not is_token_failure(e):
            raise Unreachable(TOKEN_TIMEOUT) from None  # the first attempt has not ended yet
        raise
    return Client(cluster)
