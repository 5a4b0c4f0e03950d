"""A blocking client for programs without an event loop.

The connections run on a background thread, so a busy program does not lose them. Each call is
handed to that thread, so use send_all and poll for high throughput. Clients, producers and queue
consumers are thread-safe. Other consumers belong to one thread, although any thread may close them.
Buffered messages are flushed when the interpreter exits.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from concurrent.futures import Future
from functools import partial
from typing import ParamSpec, Self, TypeVar, Unpack

import pulsemq
from pulsemq._loop import Loop
from pulsemq._protocol.settle import Settlement
from pulsemq._reading import Reading
from pulsemq._tasks import Closing
from pulsemq.options import (
    Callback,
    ConnectOptions,
    ConsumerOptions,
    GroupOptions,
    ProducerOptions,
    QueueOptions,
)
from pulsemq.record import Record, Result

P = ParamSpec("P")
T = TypeVar("T")


class _Closing:
    """A base class for objects that close at the end of a with block."""

    def __init__(self, loop: Loop, inner: Closing) -> None:
        self._loop, self._inner = loop, inner

    def close(self, timeout: float = 30.0) -> object:
        """Close this object and wait until it is closed. It is safe to call this twice."""
        return None if self._loop.ended else self._loop.wait(lambda: self._inner.close(timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


async def _or_none(work: Awaitable[T], timeout: float | None) -> T | None:
    try:
        async with asyncio.timeout(timeout):
            return await work
    except TimeoutError:
        return None


def _with_future(
    submit: Callable[P, Awaitable[pulsemq.Delivery]],
) -> Callable[P, Awaitable[Future[Result]]]:
    async def take(*arguments: P.args, **keywords: P.kwargs) -> Future[Result]:
        """Buffer a message for sending and return a Future for its result."""
        future: Future[Result] = Future()
        future.set_running_or_notify_cancel()  # it is on its way: nobody can cancel it
        (await submit(*arguments, **keywords)).when_done(
            lambda r: future.set_exception(r) if isinstance(r, Exception) else future.set_result(r)
        )
        return future

    return take


class Producer(_Closing):
    """The blocking version of pulsemq.Producer."""

    def __init__(self, loop: Loop, producer: pulsemq.Producer) -> None:
        super().__init__(loop, producer)
        self._producer = producer
        self.send = loop.blocking(producer.send)
        self.submit = loop.blocking(_with_future(producer.submit))
        self.flush = loop.blocking(producer.flush)

    def send_all(
        self, topic: str, records: Iterable[tuple[bytes | str | None, bytes | str | None]]
    ) -> list[Result]:
        """Send (key, value) pairs and wait until all are stored or one fails."""
        pairs = list(records)

        async def send() -> list[Result]:
            taken = [await self._producer.submit(topic, value, key=key) for key, value in pairs]
            return [await delivery for delivery in taken]

        return self._loop.wait(send)

    def close(self, timeout: float = 30.0) -> int:
        """Flush and close the producer. Return the number of failures since the last flush."""
        return 0 if self._loop.ended else self._loop.wait(lambda: self._producer.close(timeout))


class Consumer(_Closing):
    """The blocking version of pulsemq.Consumer. Use it as `for record in consumer`."""

    def __init__(self, loop: Loop, consumer: Reading) -> None:
        super().__init__(loop, consumer)
        self._consumer = consumer
        self._reader: threading.Thread | None = None
        self.begin = loop.blocking(consumer.begin)
        self.seek = loop.blocking(consumer.seek)
        self.pause = loop.blocking(consumer.pause)
        self.resume = loop.blocking(consumer.resume)

    def __iter__(self) -> Iterator[Record]:
        return self

    def __next__(self) -> Record:
        for record in self.poll(1):
            return record
        raise StopIteration

    def poll(self, most: int = 8192, timeout: float | None = None) -> list[Record]:
        """Wait for messages. The result is empty after the timeout or if the consumer is closed."""
        self._reader, poll = threading.current_thread(), self._consumer._poll
        return self._loop.wait(lambda: _or_none(poll(most, yielding=False), timeout)) or []

    def positions(self) -> dict[tuple[str, int], int]:
        """Return the offset of the next message by topic and partition."""
        return self._loop.call(self._consumer.positions)


class GroupConsumer(Consumer):
    """The blocking version of pulsemq.GroupConsumer. Callbacks run on their own threads."""

    def __init__(self, loop: Loop, consumer: pulsemq.GroupConsumer) -> None:
        super().__init__(loop, consumer)
        self._member = consumer
        self.commit = loop.blocking(consumer.commit)

    def __iter__(self) -> Iterator[Record]:
        self._loop.call(self._member.__aiter__)
        return iter(self.__next__, None)  # iter() of this begins no further loop

    def close(self, timeout: float = 30.0) -> None:
        """Commit and leave the group. From another thread, wait for the current message first."""
        reader = self._reader
        if not reader or reader is threading.current_thread() or not reader.is_alive():
            self._loop.post(self._member._abandon)
        if not self._loop.ended:
            self._loop.wait(lambda: self._member._close(timeout))


class QueueMessage:
    """The blocking version of pulsemq.QueueMessage. Its methods wait for the broker's response."""

    def __init__(self, loop: Loop, message: pulsemq.QueueMessage) -> None:
        self._message = message
        self.record, self.key, self.value = message.record, message.key, message.value
        self.attempt, self.last = message.attempt, message.last
        self.ack = loop.blocking(message.ack)
        self.nack = loop.blocking(message.nack)
        self.reject = loop.blocking(message.reject)
        self.release = loop.blocking(message.release)
        self.extend = loop.blocking(message.extend)


class QueueConsumer(_Closing):
    """The blocking version of pulsemq.QueueConsumer. Each thread may run its own loop."""

    def __init__(self, loop: Loop, consumer: pulsemq.QueueConsumer) -> None:
        super().__init__(loop, consumer)
        self._consumer = consumer
        self._looping: list[int] = []  # the thread ID of each running loop
        self._closers: set[int] = set()  # the threads that called close from their loop

    def poll(self, timeout: float | None = None) -> QueueMessage | None:
        """Wait for a job, which you must then settle."""
        message = self._loop.wait(lambda: _or_none(self._consumer._take(), timeout))
        return QueueMessage(self._loop, message) if message else None

    def __iter__(self) -> Iterator[QueueMessage]:
        thread = threading.get_ident()
        self._looping.append(thread)
        try:
            while message := self.poll():
                how = Settlement.NACK
                try:
                    yield message
                    how = Settlement.ACK
                finally:
                    self._loop.post(partial(message._message._settle, how, self._consumer._report))
        finally:
            self._looping.remove(thread)
        if thread in self._closers:
            super().close()

    def __exit__(self, *_: object) -> None:
        super().close()

    def close(self, timeout: float = 30.0) -> None:
        """Release prefetched jobs, wait for the running ones to finish, and leave the group.

        If this thread is in a loop over the consumer, as a signal handler may be, close returns
        immediately. The loop then ends after its current job, once the consumer is closed.
        """
        if threading.get_ident() in self._looping:
            self._closers.add(threading.get_ident())
            self._loop.post(partial(self._consumer._begin_closing, timeout))
        else:
            super().close(timeout)


class Scheduler:
    """The blocking version of pulsemq.Scheduler."""

    def __init__(self, loop: Loop, scheduler: pulsemq.Scheduler) -> None:
        self.cancel_by_key = loop.blocking(scheduler.cancel_by_key)
        self.cancel_by_id = loop.blocking(scheduler.cancel_by_id)
        self.describe = loop.blocking(scheduler.describe)
        self.set_schedule = loop.blocking(scheduler.set_schedule)
        self.delete_schedule = loop.blocking(scheduler.delete_schedule)


class Admin:
    """The blocking version of pulsemq.Admin."""

    def __init__(self, loop: Loop, admin: pulsemq.Admin) -> None:
        self.create_topic = loop.blocking(admin.create_topic)
        self.alter_topic = loop.blocking(admin.alter_topic)
        self.delete_topic = loop.blocking(admin.delete_topic)
        self.describe_topic = loop.blocking(admin.describe_topic)
        self.topics = loop.blocking(admin.topics)
        self.offsets = loop.blocking(admin.offsets)
        self.delete_records = loop.blocking(admin.delete_records)
        self.groups = loop.blocking(admin.groups)
        self.describe_group = loop.blocking(admin.describe_group)
        self.group_offsets = loop.blocking(admin.group_offsets)
        self.describe_queue = loop.blocking(admin.describe_queue)
        self.seek_group = loop.blocking(admin.seek_group)
        self.delete_group = loop.blocking(admin.delete_group)
        self.alter_queue = loop.blocking(admin.alter_queue)
        self.pause_queue = loop.blocking(admin.pause_queue)
        self.resume_queue = loop.blocking(admin.resume_queue)
        self.queue_config = loop.blocking(admin.queue_config)
        self._loop, self._admin = loop, admin

    def scheduler(self, topic: str) -> Scheduler:
        return Scheduler(self._loop, self._admin.scheduler(topic))


def _on_thread(callback: Callback | None) -> Callback | None:
    if callback is None:
        return None

    async def call(partitions: list[tuple[str, int]]) -> None:
        await asyncio.to_thread(callback, partitions)

    return call


class Client(_Closing):
    """The blocking version of pulsemq.Client. Its methods take the same options."""

    def __init__(self, loop: Loop, client: pulsemq.Client) -> None:
        super().__init__(loop, client)
        self._client = client
        self.admin = Admin(loop, client.admin)
        _open[self] = os.getpid()

    async def _drain(self) -> None:
        await asyncio.gather(*(producer._drain() for producer in self._client._producers()))

    def producer(self, **options: Unpack[ProducerOptions]) -> Producer:
        return Producer(self._loop, self._loop.call(lambda: self._client.producer(**options)))

    def consumer(self, *topics: str, **options: Unpack[ConsumerOptions]) -> Consumer:
        made = self._loop.call(lambda: self._client.consumer(*topics, **options))
        return Consumer(self._loop, made)

    def group_consumer(
        self, group: str, *topics: str, **options: Unpack[GroupOptions]
    ) -> GroupConsumer:
        options["on_assigned"] = _on_thread(options.get("on_assigned"))
        options["on_revoked"] = _on_thread(options.get("on_revoked"))
        options["on_lost"] = _on_thread(options.get("on_lost"))
        made = self._loop.call(lambda: self._client.group_consumer(group, *topics, **options))
        return GroupConsumer(self._loop, made)

    def queue_consumer(
        self, group: str, *topics: str, **options: Unpack[QueueOptions]
    ) -> QueueConsumer:
        made = self._loop.call(lambda: self._client.queue_consumer(group, *topics, **options))
        return QueueConsumer(self._loop, made)

    def close(self, timeout: float = 30.0) -> None:
        """Close all producers, consumers and connections. It is safe to call this twice."""
        super().close(timeout)
        self._loop.end()
        _open.pop(self, None)


_open: dict[Client, int] = {}  # the process that connected each open client


@atexit.register
def _flush_at_exit() -> None:
    """Wait for buffered messages. Clients stay open for exit handlers that run later."""
    for client, process in list(_open.items()):
        if process == os.getpid() and not client._loop.ended:
            client._loop.wait(client._drain)


def connect(brokers: str, **options: Unpack[ConnectOptions]) -> Client:
    """Connect to a cluster. The options are those of pulsemq.connect."""
    if callable(token := options.get("token")):  # it may wait for its issuer
        options["token"] = lambda: asyncio.to_thread(lambda: str(token()))
    loop = Loop()
    try:
        return Client(loop, loop.wait(lambda: pulsemq.connect(brokers, **options)))
    except BaseException:
        loop.end()
        raise
