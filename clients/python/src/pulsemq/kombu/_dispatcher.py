"""A channel's consumers and unacked messages. Everything here runs on the session's event loop."""

import asyncio
import itertools
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic

from pulsemq._tasks import Signal, spawn, within
from pulsemq.errors import Error
from pulsemq.kombu._source import Outcome, Source, Taken
from pulsemq.kombu._virtual_host import VirtualHost
from pulsemq.kombu._work_queue import WorkQueue

# The limit on unacked messages if the channel has no prefetch count, and for a no_ack consumer.
_UNACKED_MAX, _NO_ACK_MAX = 10_000, 256

# How many seconds basic_get waits for a ready message before it checks that there still is one.
_GET_WAIT = 1.0
_CLOSE_WAIT = 10.0


class Consumer:
    """A subscription that basic_consume has made. It is the Demand of its source."""

    source: Source

    def __init__(self, dispatcher: Dispatcher, tag: str, queue: str, no_ack: bool) -> None:
        self._dispatcher, self.tag, self.queue, self.no_ack = dispatcher, tag, queue, no_ack
        self.unacked = 0
        self.canceled = False

    def room(self) -> int:
        return _NO_ACK_MAX - self.unacked if self.no_ack else self._dispatcher.room()

    def on_ready(self) -> None:
        self._dispatcher.dispatch()

    def on_error(self, error: Error) -> None:
        self._dispatcher.on_error(self, error)


class _Getter:
    """The Demand of basic_get, which has room for one message while a call is waiting."""

    source: Source

    def __init__(self) -> None:
        self.waiting = False
        self.changed = Signal()
        self.error: Error | None = None

    def room(self) -> int:
        return int(self.waiting)

    def on_ready(self) -> None:
        self.changed.notify()

    def on_error(self, error: Error) -> None:
        self.error = error
        self.changed.notify()

    async def get(self, queue: WorkQueue, seconds: float) -> Taken | None:
        """Wait for a message while the queue has ready ones, but no longer than seconds."""
        self.waiting, deadline = True, monotonic() + seconds
        try:
            while not (taken := await self._wait()) and monotonic() < deadline:
                if not await queue.ready():
                    return await self._wait()  # the last message may be on its way here
            return taken
        finally:
            self.waiting = False

    async def _wait(self) -> Taken | None:
        try:
            async with asyncio.timeout(_GET_WAIT):
                while not (taken := self.source.take()):
                    if self.error:
                        raise self.error
                    await self.changed.wait()
                return taken
        except TimeoutError:
            return None


@dataclass
class Delivery:
    """An unacked message. consumer is None if basic_get returned it."""

    tag: int
    queue: str
    taken: Taken
    consumer: Consumer | None
    seen: bool = False  # the application has it
    error: str = ""  # why its task failed
    stops_worker: bool = False  # the failure counts as an attempt even if the message is released


class Dispatcher:
    """Takes messages from a channel's queues in turn, up to the channel's prefetch count."""

    def __init__(
        self,
        on_delivery: Callable[[Delivery], None],
        on_error: Callable[[Consumer, Error], None],
    ) -> None:
        self._on_delivery, self.on_error = on_delivery, on_error
        self._consumers: deque[Consumer] = deque()
        self._getters: dict[str, _Getter] = {}
        self._requeued: set[str] = set()  # queues, since their last basic_get
        self._stopping: set[asyncio.Task[None]] = set()
        self._unacked: dict[int, Delivery] = {}
        self._tags = itertools.count(1)
        self._prefetch, self._prefetched = _UNACKED_MAX, 0
        self.used_work_queue = False

    def room(self) -> int:
        return max(self._prefetch - self._prefetched, 0)

    def set_prefetch(self, count: int) -> None:
        self._prefetch = count or _UNACKED_MAX
        self.dispatch()

    def dispatch(self) -> None:
        passed = 0
        while passed < len(self._consumers):
            consumer = self._consumers[0]
            if consumer.room() and (taken := consumer.source.take()):
                consumer.unacked += 1
                self._prefetched += not consumer.no_ack
                self._on_delivery(self._track(consumer.queue, taken, consumer))
                passed = 0
            elif self._keeps_turn(consumer):
                return
            else:
                passed += 1
            self._consumers.rotate(-1)

    def _keeps_turn(self, consumer: Consumer) -> bool:
        """Return whether the last free slot is reserved for a message that is on its way.

        Otherwise the queue that freed the slot would always refill it first, and starve the others.
        """
        contested = len(self._consumers) > 1 and self.room() == 1 and not consumer.no_ack
        return contested and consumer.source.expecting()

    def _track(self, queue: str, taken: Taken, consumer: Consumer | None) -> Delivery:
        delivery = Delivery(next(self._tags), queue, taken, consumer)
        self._unacked[delivery.tag] = delivery
        return delivery

    def note_failure(self, tag: int, error: str, stops_worker: bool) -> None:
        if delivery := self._unacked.get(tag):
            delivery.error, delivery.stops_worker = error, stops_worker

    def settle(self, tag: int, outcome: Outcome, multiple: bool = False) -> None:
        for each in [t for t in self._unacked if t <= tag] if multiple else [tag]:
            self._settle(each, outcome)
        self.dispatch()

    def _settle(self, tag: int, outcome: Outcome) -> None:
        if delivery := self._unacked.pop(tag, None):
            if consumer := delivery.consumer:
                consumer.unacked -= 1
                self._prefetched -= not consumer.no_ack
            if outcome == "release" and delivery.stops_worker:
                outcome = "requeue"
            if outcome == "requeue":
                self._requeued.add(delivery.queue)
            delivery.taken.settle(outcome, delivery.error)

    def settle_all(self, outcome: Outcome, selected: Callable[[Delivery], bool]) -> None:
        for delivery in reversed([d for d in self._unacked.values() if selected(d)]):
            self._settle(delivery.tag, outcome)
        self.dispatch()

    async def consume(self, host: VirtualHost, consumer: Consumer, worker_name: str) -> None:
        if consumer.queue not in host.private:
            await host.count(consumer.queue)  # which raises if there is no such queue
            self.used_work_queue = True
        consumer.source = host.subscribe(consumer.queue, consumer, worker_name)
        self._consumers.appendleft(consumer)
        self.dispatch()

    async def cancel(self, host: VirtualHost, consumer: Consumer) -> None:
        self._consumers.remove(consumer)
        self._stop(host, consumer.queue, consumer.source)
        self.settle_all("release", lambda d: d.consumer is consumer and not d.seen)

    def _stop(self, host: VirtualHost, queue: str, source: Source) -> None:
        host.unsubscribe(queue, source)
        task = spawn(source.stopped())
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)

    async def get(self, host: VirtualHost, queue: str) -> Delivery | None:
        if private := host.private.get(queue):
            taken = await private.get()
        else:
            taken = await self._lease_one(host, queue)
        return self._track(queue, taken, None) if taken else None

    async def _lease_one(self, host: VirtualHost, queue: str) -> Taken | None:
        # The broker may not count a message as ready yet if this channel has just requeued it.
        if queue not in self._requeued and not (await host.count(queue))[0]:
            return None
        self._requeued.discard(queue)
        if (failed := self._getters.get(queue)) and failed.error:
            self._stop(host, queue, self._getters.pop(queue).source)
        if not (getter := self._getters.get(queue)):
            getter = self._getters[queue] = _Getter()
            self.used_work_queue = True
            getter.source = host.subscribe(queue, getter)
        return await getter.get(
            host.work_queue(queue), host.client._cluster.settings.request_timeout
        )

    async def close(self, host: VirtualHost) -> None:
        """Return the unacked messages to their queues, without counting an attempt."""
        while self._consumers:
            await self.cancel(host, self._consumers[0])
        while self._getters:
            queue, getter = self._getters.popitem()
            self._stop(host, queue, getter.source)
        self.settle_all("release", lambda _: True)
        await within(_CLOSE_WAIT, asyncio.gather(*self._stopping))
