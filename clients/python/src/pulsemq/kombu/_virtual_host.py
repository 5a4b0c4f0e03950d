"""AMQP's queues, exchanges and bindings, built from topics."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping
from time import monotonic
from typing import Any

from amqp.exceptions import ChannelError, NotFound, PreconditionFailed

from pulsemq._cluster import Place
from pulsemq._create_queue import topic_exists
from pulsemq.client import Client
from pulsemq.errors import Code, Error, Refused
from pulsemq.kombu._caller import Caller
from pulsemq.kombu._cursor import Cursor
from pulsemq.kombu._envelope import MAX_PRIORITY_DEFAULT, Envelope
from pulsemq.kombu._names import Names
from pulsemq.kombu._private_queue import Feed, PrivateQueue, PrivateSubscription, ReplyFeed
from pulsemq.kombu._registry import Registry
from pulsemq.kombu._routing import EXCHANGE_TYPES, matches
from pulsemq.kombu._settings import Settings, warn_ignored
from pulsemq.kombu._shared_reader import SharedReader
from pulsemq.kombu._source import Demand, Source
from pulsemq.kombu._work_queue import WorkQueue, WorkSubscription

# Each partition of an exchange's topic drops its oldest messages at these limits.
_EXCHANGE_CONFIG = {"retention.ms": "1h", "segment.ms": "10m", "retention.bytes": "256MiB"}
# rpc:// results use the default exchange, and Celery keeps results for a day. A private queue
# reads only the partition that its name selects.
_REPLIES_CONFIG = {"retention.ms": "1d", "segment.ms": "1h", "retention.bytes": "64MiB"}
_REPLIES_PARTITIONS = 16

_PRIVATE_ARGUMENTS = {"x-expires", "x-message-ttl", "x-max-priority"}
_WORK_ARGUMENTS = {"x-message-ttl", "x-max-priority", "x-queue-type", "x-delivery-limit"}

_SWEEP_SECONDS = 60
_BROADCAST_PREFIX = "bcast."  # of the names that Kombu generates for Broadcast queues

# These reply queues were deleted after their consumer got an error. Celery then declares the queue
# again, and must get the results that were sent meanwhile. All of a process's sessions share this
# dict, because a new password starts a new session.
_interrupted: dict[tuple[Place, str], PrivateQueue] = {}


def _require_exclusive(name: str, queue: PrivateQueue) -> None:
    """Refuse a task for a private queue that other processes may have declared too."""
    if not queue.owner:
        raise ChannelError(
            f"queue {name!r} has auto_delete set, so each of its workers would run this "
            "task; remove auto_delete, or use a Broadcast queue if that is intentional"
        )


class VirtualHost:
    """One process's view of a virtual host. It is used only on the session's event loop."""

    def __init__(
        self, client: Client, settings: Settings, all_hosts: Callable[[], list[VirtualHost]]
    ) -> None:
        self.client, self._settings, self._all_hosts = client, settings, all_hosts
        self._names = Names(settings.virtual_host)
        producer = client.producer(linger=0, delivery_timeout=settings.delivery_timeout)
        self._producer = producer._for_sdk()
        self._registry = Registry(client, self._producer, self._names.registry)
        self._existing: set[str] = set()  # exchange topics
        self.private: dict[str, PrivateQueue] = {}
        self._reply_readers: defaultdict[Place, SharedReader] = defaultdict(SharedReader)
        self._swept = monotonic()
        self.has_worker = False  # a Celery worker has subscribed

    def waits_out(self, error: Error) -> bool:
        """Return whether to hide an error from Kombu, because the session keeps trying.

        A Celery worker would exit, or reconnect and give up its running tasks. It does have to
        reconnect after a rejected password, because only then does Kombu supply a new one.
        """
        hidden = self.has_worker and error.temporary and error.code != Code.UNAUTHENTICATED
        return hidden or self.client._cluster.is_outage(error)

    async def declare_exchange(self, name: str, kind: str, passive: bool) -> None:
        if kind not in EXCHANGE_TYPES:
            allowed = ", ".join(EXCHANGE_TYPES)
            raise ChannelError(f"exchange {name!r} has type {kind!r}; it must be one of {allowed}")
        await self._registry.refresh()
        if passive:
            self._exchange_type(name)
        elif (known := self._registry.get("exchange", name)) not in (None, kind):
            raise PreconditionFailed(
                f"exchange {name!r} has type {known!r}, not {kind!r}; delete it or use another name"
            )
        else:
            await self._registry.put("exchange", name, value=kind)

    def _exchange_type(self, name: str) -> str:
        kind: str | None = self._registry.get("exchange", name)
        if kind is None:
            raise NotFound(f"exchange {name!r} does not exist; declare it first")
        return kind

    async def delete_exchange(self, name: str, if_unused: bool) -> None:
        await self._registry.refresh()
        bindings = self._registry.bindings(name)
        if bindings and if_unused:
            raise PreconditionFailed(f"exchange {name!r} still has bindings")
        for binding in bindings:
            await self._registry.put("binding", name, *binding, value=None)
        await self._registry.put("exchange", name, value=None)

    def work_queue(self, name: str) -> WorkQueue:
        return WorkQueue(self.client, self._names.queue(name))

    async def count(self, name: str) -> tuple[int, int]:
        """Return a queue's numbers of ready messages and of consumers."""
        if private := self.private.get(name):
            return await private.fill(), len(private.subscriptions)
        queue = self.work_queue(name)
        if (ready := await queue.ready()) is None:
            raise NotFound(f"queue {name!r} does not exist; declare it first")
        return ready, await queue.consumers()

    async def declare_work_queue(self, name: str, arguments: Mapping[str, Any]) -> tuple[int, int]:
        for argument in arguments.keys() - _WORK_ARGUMENTS:
            warn_ignored("queue argument", argument)
        queue = self.work_queue(name)
        if (ready := await queue.ready()) is None:
            config = dict(self._settings.queue_config)
            if (ttl := arguments.get("x-message-ttl")) is not None:
                config["message.ttl.ms"] = str(max(int(ttl), 1))
                config.setdefault("queue.expired", "dead-letter")
            if (limit := arguments.get("x-delivery-limit")) is not None:
                config["queue.max.deliveries"] = str(limit + 1) if limit >= 0 else "unlimited"
            await queue.create(config)
            ready = await queue.ready()
        await self._registry.refresh()
        highest = arguments.get("x-max-priority") or self._registry.get("queue", name)
        await self._registry.put("queue", name, value=int(highest or MAX_PRIORITY_DEFAULT))
        return ready or 0, await queue.consumers()

    async def declare_private_queue(
        self, name: str, arguments: Mapping[str, Any], owner: object, caller: Caller
    ) -> tuple[int, int]:
        queue = self.private.get(name)
        if queue and queue.is_reply_queue and caller.reuses_id_of(queue.creator):
            queue.creator, queue.inherited = caller, True
            if queue.subscriptions:
                # The finished thread's consumer keeps the old queue, and the caller gets a new one.
                del self.private[name]
        if name not in self.private:
            for argument in arguments.keys() - _PRIVATE_ARGUMENTS:
                warn_ignored("queue argument", argument)
            self._delete_expired_queues()
            queue = PrivateQueue(owner, caller, arguments, self.waits_out)
            await self._listen(queue, "", "direct", name)
            self.private.setdefault(name, queue)
        queue = self.private[name]
        if queue.is_reply_queue and not queue.subscriptions:
            self._resume_replies(name, queue)
        queue.used = monotonic()
        return queue.buffered, len(queue.subscriptions)

    def _resume_replies(self, name: str, queue: PrivateQueue) -> None:
        """Give a reply queue the messages of an interrupted one, or of one in another session."""
        place = queue.feeds[""].cursor.place
        unread = [host.private.get(name) for host in self._all_hosts() if host is not self]
        for earlier in (_interrupted.pop((place, name), None), *unread):
            if earlier and earlier.can_hand_over(place):
                queue.continue_from(earlier)

    def _delete_expired_queues(self) -> None:
        if monotonic() - self._swept > _SWEEP_SECONDS:
            self._swept = monotonic()
            self.private = {n: queue for n, queue in self.private.items() if not queue.expired}
            for key, queue in _interrupted.copy().items():
                if queue.expired:
                    _interrupted.pop(key, None)

    async def _listen(self, queue: PrivateQueue, exchange: str, kind: str, key: str) -> None:
        if exchange not in queue.feeds:
            topic = await self._exchange_topic(exchange)
            cursor = await Cursor.open(self.client._cluster, topic, "latest", key.encode())
            if exchange:
                feed = Feed(cursor, kind)
            else:
                feed = ReplyFeed(cursor, key, self._reply_readers[cursor.place])
            queue.feeds.setdefault(exchange, feed)
            queue.update_readers()
        queue.feeds[exchange].keys.add(key)

    async def _exchange_topic(self, exchange: str) -> str:
        admin, topic = self.client.admin, self._names.exchange(exchange)
        if topic not in self._existing and not await topic_exists(admin, topic):
            config = _EXCHANGE_CONFIG if exchange else _REPLIES_CONFIG
            partitions = 1 if exchange else _REPLIES_PARTITIONS
            await admin.create_topic(topic, partitions, config=config, exist_ok=True)
        self._existing.add(topic)
        return topic

    def forget_topics(self) -> None:
        """Check again that the exchanges' topics exist, because an operator may delete one."""
        self._existing.clear()

    async def bind(self, name: str, exchange: str, key: str) -> None:
        queue = self.private.get(name)
        if queue and exchange in queue.feeds:
            queue.feeds[exchange].keys.add(key)
            return
        await self._registry.refresh()
        kind = self._exchange_type(exchange)
        if queue:
            await self._listen(queue, exchange, kind, key)
            await self._registry.put("private", exchange, value=True)
        elif self._registry.get("queue", name) is None:
            raise NotFound(f"queue {name!r} does not exist; declare it first")
        else:
            await self._registry.put("binding", exchange, name, key, value=True)

    async def unbind(self, name: str, exchange: str, key: str) -> None:
        if not (queue := self.private.get(name)):
            await self._registry.refresh()
            await self._registry.put("binding", exchange, name, key, value=None)
        elif feed := queue.feeds.get(exchange):
            await queue.fill()
            feed.keys.discard(key)

    async def purge(self, name: str) -> int:
        if private := self.private.get(name):
            return await private.purge()
        await self.count(name)  # which raises if there is no such queue
        return await self.work_queue(name).purge()

    async def delete_queue(self, name: str, if_unused: bool, if_empty: bool) -> int:
        try:
            ready, consumers = await self.count(name)
        except NotFound:
            return 0
        if (if_unused and consumers) or (if_empty and ready):
            raise PreconditionFailed(f"queue {name!r} has {ready} messages, {consumers} consumers")
        if private := self.private.pop(name, None):
            private.feeds.clear()
            private.update_readers()
            return ready
        await self._registry.refresh()
        for exchange in self._registry.exchanges():
            for queue, key in self._registry.bindings(exchange):
                if queue == name:
                    await self._registry.put("binding", exchange, queue, key, value=None)
        await self._registry.put("queue", name, value=None)
        await self.work_queue(name).delete()
        return ready

    def subscribe(self, name: str, demand: Demand, worker_name: str = "") -> Source:
        self.has_worker |= bool(worker_name)
        if private := self.private.get(name):
            return PrivateSubscription(private, demand)
        topic = self._names.queue(name)
        return WorkSubscription(self.client._cluster, topic, demand, worker_name, self.waits_out)

    def unsubscribe(self, name: str, source: Source) -> None:
        source.stop()
        if isinstance(source, PrivateSubscription):
            queue = source.queue
            if not queue.subscriptions and self.private.get(name) is queue:
                del self.private[name]
                if source.failed and queue.is_reply_queue:
                    queue.used = monotonic()
                    _interrupted[queue.feeds[""].cursor.place, name] = queue

    async def delete_exclusive_queues(self, owner: object) -> None:
        for name in [name for name, queue in self.private.items() if queue.owner is owner]:
            del self.private[name]

    async def publish(self, message: Envelope, headers: dict[str, bytes], mandatory: bool) -> None:
        """Store a message in every queue that it is routed to. A task must have at least one."""
        exchange, key = message.exchange, message.routing_key
        queues, private = await (self._route(message) if exchange else self._address(message))
        if not queues and not (private if exchange else key in self.private):
            problem = f"exchange {exchange!r} has no queue for the routing key {key!r}"
            if message.is_task:
                raise NotFound(f"{problem}; declare the task's queue, or correct its route")
            if mandatory:
                raise NotFound(problem)
        sends = [self._send_to_queue(queue, message, headers) for queue in queues]
        if private:
            sends.append(self._send_to_exchange(message, headers))
        await (sends[0] if len(sends) == 1 else asyncio.gather(*sends))

    async def _route(self, message: Envelope) -> tuple[set[str], bool]:
        """Return the work queues that match, and whether private queues may match too."""
        exchange, key = message.exchange, message.routing_key
        await self._registry.refresh()
        kind = self._registry.get("exchange", exchange)
        if message.is_task and kind != "fanout":
            for name, private in self.private.items():
                feed = private.feeds.get(exchange)
                if feed and feed.matches(key) and not name.startswith(_BROADCAST_PREFIX):
                    _require_exclusive(name, private)
        queues = {q for q, bound in self._registry.bindings(exchange) if matches(kind, bound, key)}
        return queues, bool(self._registry.get("private", exchange))

    async def _address(self, message: Envelope) -> tuple[set[str], bool]:
        """Route a message on the default exchange, where the routing key is a queue's name."""
        name = message.routing_key
        if private := self.private.get(name):
            if message.is_task:
                _require_exclusive(name, private)
            return set(), True
        if self._registry.get("queue", name) is None:
            await self._registry.refresh()
        if self._registry.get("queue", name) is not None:
            return {name}, False
        # An operator may have created a queue that the application never declares.
        if message.is_task and await topic_exists(self.client.admin, self._names.queue(name)):
            return {name}, False
        return set(), True

    async def _send_to_queue(self, name: str, message: Envelope, headers: dict[str, bytes]) -> None:
        highest = self._registry.get("queue", name) or MAX_PRIORITY_DEFAULT
        options = message.expiry() | message.schedule()
        options["headers"] = headers
        if level := message.level(highest, self._settings.reverse_priorities):
            options["priority"] = level
        try:
            await self._producer.send(self._names.queue(name), message.body, **options)
        except Refused as e:
            if e.code != Code.UNKNOWN_TOPIC:
                raise
            await self._registry.refresh()
            if self._registry.get("queue", name) is not None or message.is_task:
                raise  # otherwise the queue was deleted, and AMQP drops its messages

    async def _send_to_exchange(self, message: Envelope, headers: dict[str, bytes]) -> None:
        options = message.expiry()
        options["key"], options["headers"] = message.routing_key, headers
        options["priority"] = message.level(MAX_PRIORITY_DEFAULT, self._settings.reverse_priorities)
        await self._producer.send(
            await self._exchange_topic(message.exchange), message.body, **options
        )
