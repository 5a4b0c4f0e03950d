"""The AMQP channel interface that Kombu's queues, producers and consumers call."""

from __future__ import annotations

import asyncio
import re
import uuid
import weakref
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from amqp.exceptions import ChannelError, NotFound, RecoverableConnectionError
from amqp.protocol import queue_declare_ok_t
from kombu.message import Message
from kombu.transport.base import StdChannel, to_rabbitmq_queue_arguments

from pulsemq._tasks import log
from pulsemq.errors import DeliveryTimeout, Error
from pulsemq.kombu._caller import Caller
from pulsemq.kombu._celery import publish_retries
from pulsemq.kombu._dispatcher import Consumer, Delivery, Dispatcher
from pulsemq.kombu._envelope import Envelope
from pulsemq.kombu._errors import translate
from pulsemq.kombu._settings import warn_ignored
from pulsemq.kombu._virtual_host import VirtualHost

if TYPE_CHECKING:
    from pulsemq.kombu._connection import Connection

Arguments = Mapping[str, Any] | None

_NOTIFICATION_TIMEOUT = 5.0
_UUID_SUFFIX = re.compile(r"\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")


def _refuse_durable_celery_queue(name: str, arguments: Mapping[str, Any]) -> None:
    """Refuse Celery's per-process queues, whose topics would never be deleted.

    An event queue with a custom event_queue_prefix is recognized by its random ID and its expiry.
    """
    if name.endswith(".pidbox"):
        setting = "control_queue_durable"
    elif name.startswith("celeryev.") or ("x-expires" in arguments and _UUID_SUFFIX.search(name)):
        setting = "event_queue_durable"
    else:
        return
    raise ChannelError(
        f"queue {name!r} cannot be durable, because each process would leave its own topics "
        f"behind; remove the Celery setting {setting}"
    )


def _call_if_alive(method: weakref.WeakMethod[Any], *arguments: object) -> bool:
    alive = method()
    return bool(alive and alive(*arguments))


async def _unless_unreachable[T](
    work: Callable[[VirtualHost], Awaitable[T]], host: VirtualHost
) -> T:
    await host.client._cluster.any()  # which raises if no broker is reachable
    return await work(host)


async def _publish_within[T](
    seconds: float, work: Callable[[VirtualHost], Awaitable[T]], host: VirtualHost
) -> T:
    try:
        async with asyncio.timeout(seconds):
            return await work(host)
    except TimeoutError:
        text = f"the publish timed out after {seconds} s; the message may still be stored"
        raise DeliveryTimeout(text) from None


class Channel(StdChannel):  # type: ignore[misc]
    """Blocks until the broker has made each change, so nowait has no effect. Acks don't block."""

    def __init__(self, connection: Connection, channel_id: int) -> None:
        self.connection: Connection | None = connection  # None once the channel is closed
        self.channel_id = channel_id
        self.no_ack_consumers: set[str] = set()
        self.events: defaultdict[str, set[Callable[..., object]]] = defaultdict(set)
        self._consumers: dict[str, Consumer] = {}
        self._callbacks: dict[str, Any] = {}  # by consumer tag
        # The session refers to the dispatcher, which must not keep an abandoned channel alive.
        inbox = connection.inbox
        deliver, fail = weakref.WeakMethod(self._deliver), weakref.WeakMethod(self._raise)
        self._dispatcher = Dispatcher(
            lambda delivery: inbox.put(partial(_call_if_alive, deliver, delivery)),
            lambda consumer, error: inbox.put(partial(_call_if_alive, fail, consumer, error)),
        )
        connection.dispatchers.add(self._dispatcher)

    @property
    def closed(self) -> bool:
        return self.connection is None

    def _open(self, *, consuming: bool = False) -> Connection:
        if not self.connection:
            raise RecoverableConnectionError("the channel is closed")
        if consuming:
            self.connection.require_own_process()
        return self.connection

    def _run[T](
        self,
        work: Callable[[VirtualHost], Awaitable[T]],
        *,
        consuming: bool = False,
        timeout: float | None = None,
    ) -> T:
        """Wait for work, also through an outage, unless a task's retry settings say otherwise."""
        connection = self._open(consuming=consuming)
        retries = "enough" if connection.settings.delivery_timeout_given else publish_retries()
        if retries != "enough":
            work = partial(_unless_unreachable, work)
        if retries == "off":  # a retry after this timeout could store the task twice
            timeout = timeout or connection.settings.connect_timeout
        if timeout:
            work = partial(_publish_within, timeout, work)
        return connection.session().run(work)

    def _post(self, function: Callable[..., None], *arguments: object) -> None:
        self._open(consuming=True).session().loop.post(partial(function, *arguments))

    def exchange_declare(
        self,
        exchange: str,
        type: str = "direct",
        passive: bool = False,
        arguments: Arguments = None,
        **_: object,
    ) -> None:
        for name in arguments or ():
            warn_ignored("exchange argument", name)
        if exchange:
            self._run(lambda host: host.declare_exchange(exchange, type or "direct", passive))

    def exchange_delete(self, exchange: str, if_unused: bool = False, **_: object) -> None:
        self._run(lambda host: host.delete_exchange(exchange, if_unused))

    def exchange_bind(self, destination: str, source: str = "", **_: object) -> None:
        raise ChannelError(
            f"exchange {destination!r} cannot be bound to exchange {source!r}; "
            "bind its queues to that exchange instead"
        )

    def prepare_queue_arguments(self, arguments: Arguments, **options: object) -> Any:
        return to_rabbitmq_queue_arguments(arguments, **options)

    def queue_declare(
        self,
        queue: str = "",
        passive: bool = False,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Arguments = None,
        **_: object,
    ) -> Any:
        name, given = queue or f"amq.gen-{uuid.uuid4()}", arguments or {}
        if passive:
            counts = self._run(lambda host: host.count(name))
        elif exclusive or auto_delete:
            owner = self._open().owner if exclusive else None
            caller = Caller()
            counts = self._run(lambda host: host.declare_private_queue(name, given, owner, caller))
        else:
            _refuse_durable_celery_queue(name, given)
            counts = self._run(lambda host: host.declare_work_queue(name, given))
        return queue_declare_ok_t(name, *counts)

    def queue_bind(
        self, queue: str, exchange: str = "", routing_key: str = "", **_: object
    ) -> None:
        if exchange:
            self._run(lambda host: host.bind(queue, exchange, routing_key or ""))

    def queue_unbind(self, queue: str, exchange: str, routing_key: str = "", **_: object) -> None:
        self._run(lambda host: host.unbind(queue, exchange, routing_key or ""))

    def queue_purge(self, queue: str, **_: object) -> int:
        return self._run(lambda host: host.purge(queue))

    def queue_delete(
        self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: object
    ) -> int:
        return self._run(lambda host: host.delete_queue(queue, if_unused, if_empty))

    def prepare_message(
        self,
        body: bytes | str,
        priority: int | None = None,
        content_type: str | None = None,
        content_encoding: str | None = None,
        headers: Arguments = None,
        properties: Arguments = None,
    ) -> Envelope:
        encoded = body.encode() if isinstance(body, str) else body
        given = {"priority": priority, **(properties or {})}
        return Envelope(encoded, content_type, content_encoding, dict(headers or {}), given)

    def basic_publish(
        self,
        message: Envelope,
        exchange: str = "",
        routing_key: str = "",
        mandatory: bool = False,
        timeout: float | None = None,
        confirm_timeout: float | None = None,
        **_: object,
    ) -> None:
        """Return when the message is stored in every queue that it is routed to.

        During an outage, a notification is dropped unless it is mandatory.
        """
        message.exchange, message.routing_key = exchange or "", routing_key or ""
        message.add_time_zones()
        headers, seconds = message.record_headers(), confirm_timeout or timeout
        # A worker sends notifications from its event loop, which an outage must not block for long.
        if urgent := message.is_notification:
            seconds = seconds or _NOTIFICATION_TIMEOUT

        def publish(host: VirtualHost) -> Awaitable[None]:
            return host.publish(message, headers, mandatory)

        try:
            self._run(partial(_unless_unreachable, publish) if urgent else publish, timeout=seconds)
        except NotFound as e:
            if not (mandatory and self.events["basic_return"]):
                raise
            for on_return in list(self.events["basic_return"]):
                on_return(e, exchange, routing_key, self._message(message))
        except (RecoverableConnectionError, ChannelError) as e:
            # Celery would retry a heartbeat or a reply until the outage ends.
            cause = e.__cause__
            outage = isinstance(cause, Error) and self._open().session().drops_notification(cause)
            if not (urgent and outage) or mandatory:
                raise
            log.warning("dropped a transient message for exchange %r: %s", exchange, e)

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, *_: object) -> None:
        """Limit the unacked messages of all of the channel's consumers together."""
        if prefetch_size:
            warn_ignored("QoS setting", "prefetch_size")
        self._post(self._dispatcher.set_prefetch, prefetch_count)

    def basic_consume(
        self,
        queue: str,
        no_ack: bool = False,
        callback: Callable[[Message], object] | None = None,
        consumer_tag: str = "",
        arguments: Arguments = None,
        **_: object,
    ) -> str:
        for name in arguments or ():
            warn_ignored("consumer argument", name)
        tag = consumer_tag or f"amq.ctag-{uuid.uuid4()}"
        consumer = Consumer(self._dispatcher, tag, queue, bool(no_ack))
        if no_ack:
            self.no_ack_consumers.add(tag)
        # Under gevent, Celery's drainer can deliver a message before this call returns.
        self._callbacks[tag] = callback
        try:
            name = self._open().worker_name
            self._run(lambda host: self._dispatcher.consume(host, consumer, name), consuming=True)
        except BaseException:
            del self._callbacks[tag]
            raise
        self._consumers[tag] = consumer
        return tag

    def basic_cancel(self, consumer_tag: str, **_: object) -> None:
        """Stop a consumer. The leases of the messages that it has received are still renewed."""
        consumer = self._consumers.pop(consumer_tag, None)
        self._callbacks.pop(consumer_tag, None)
        self.no_ack_consumers.discard(consumer_tag)
        if consumer and self.connection and not self.connection.inherited:
            consumer.canceled = True
            self._run(lambda host: self._dispatcher.cancel(host, consumer))

    def basic_get(self, queue: str, no_ack: bool = False, **_: object) -> Message | None:
        delivery = self._run(lambda host: self._dispatcher.get(host, queue), consuming=True)
        return self._receive(delivery, no_ack) if delivery else None

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:
        self._post(self._dispatcher.settle, delivery_tag, "ack", multiple)

    def note_failure(self, delivery_tag: int, error: str, stops_worker: bool) -> None:
        """Set the error that the broker stores if this message is rejected or requeued."""
        if not self.closed:
            self._post(self._dispatcher.note_failure, delivery_tag, error, stops_worker)

    def basic_reject(self, delivery_tag: int, requeue: bool = False) -> None:
        """Dead-letter a message, or return it to its queue, which counts as an attempt."""
        self._post(self._dispatcher.settle, delivery_tag, "requeue" if requeue else "reject")

    def basic_recover(self, requeue: bool = False) -> None:
        self._post(self._dispatcher.settle_all, "requeue", lambda delivery: delivery.seen)

    def _receive(self, delivery: Delivery, no_ack: bool) -> Message:
        delivery.seen = True
        if no_ack:
            self.basic_ack(delivery.tag)
        found = Envelope.of(delivery.taken.record, delivery.queue)
        info = {
            "exchange": found.exchange,
            "routing_key": found.routing_key,
            "redelivered": delivery.taken.redelivered,
            "delivery_tag": delivery.tag,
            "consumer_tag": delivery.consumer and delivery.consumer.tag,
        }
        return self._message(found, delivery_tag=delivery.tag, delivery_info=info)

    def _message(self, found: Envelope, **delivery: object) -> Message:
        return Message(
            body=found.body,
            content_type=found.content_type,
            content_encoding=found.content_encoding,
            properties=found.properties,
            headers=found.headers,
            channel=self,
            **delivery,
        )

    def _deliver(self, delivery: Delivery) -> bool:
        consumer = delivery.consumer
        if not consumer or consumer.canceled:
            return False
        self._callbacks[consumer.tag](self._receive(delivery, consumer.no_ack))
        return True

    def _raise(self, consumer: Consumer, error: Error) -> bool:
        if consumer.canceled:
            return False
        raise translate(error)

    def close(self) -> None:
        """Cancel the consumers and release the unacked messages."""
        connection, self.connection = self.connection, None
        if not connection:
            return
        connection.channels.discard(self)
        connection.dispatchers.discard(self._dispatcher)
        for consumer in self._consumers.values():
            consumer.canceled = True
        if not connection.inherited:
            connection.session().run(self._dispatcher.close)
