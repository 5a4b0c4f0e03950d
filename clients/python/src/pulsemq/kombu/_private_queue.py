"""Exclusive and auto-delete queues, which belong to one process and cost the broker nothing.

Celery creates one for each worker, monitor, remote control call and rpc:// client. Such a queue is
only a set of positions in topics that all private queues share, one topic per exchange.
"""

import asyncio
import math
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from time import monotonic, time
from typing import Any

from pulsemq._backoff import Backoff
from pulsemq._cluster import Place
from pulsemq._recovery import Recovery
from pulsemq._tasks import Signal, spawn
from pulsemq._wire import Malformed
from pulsemq.errors import Error
from pulsemq.kombu._caller import Caller
from pulsemq.kombu._cursor import FETCH_WAIT, Cursor
from pulsemq.kombu._routing import matches
from pulsemq.kombu._shared_reader import Receiver, SharedReader
from pulsemq.kombu._source import Demand, Outcome, Taken
from pulsemq.record import Record

# Reading pauses while this many messages are buffered. The others wait in their topic.
_BUFFERED_MAX = 1000


def _level(record: Record) -> int:
    return int(dict(record.headers).get("mq-priority") or 0)


class Feed:
    """A private queue's bindings to one exchange, and its position in that exchange's topic."""

    def __init__(self, cursor: Cursor, exchange_type: str) -> None:
        self.cursor, self._type = cursor, exchange_type
        self.keys: set[str] = set()
        self._caught_up = time()  # when the cursor was last at the end
        self._earliest = self._caught_up  # when the records of the last read can have been stored

    async def read(self, wait: float = 0) -> list[Record]:
        began = monotonic()
        records = await self.cursor.read(wait)
        # A long poll returns as soon as there is a record.
        self._earliest = self._caught_up + min(monotonic() - began, wait)
        if self.cursor.at_end:
            self._caught_up = time()
        return records

    def stored_ms(self, record: Record) -> float:
        """Return when a record was stored by this host's clock, even if its sender's is wrong."""
        return min(max(record.timestamp, self._earliest * 1000), time() * 1000)

    def wants(self, record: Record) -> bool:
        return self.matches((record.key or b"").decode(errors="replace"))

    def matches(self, routing_key: str) -> bool:
        return any(matches(self._type, key, routing_key) for key in self.keys)

    async def poll(self, receive: Receiver) -> None:
        """Wait for records and pass them on. The caller repeats this while it has room."""
        receive(await self.read(FETCH_WAIT))


class ReplyFeed(Feed):
    """A feed from the default exchange, where the only routing key is the queue's name."""

    def __init__(self, cursor: Cursor, name: str, reader: SharedReader) -> None:
        super().__init__(cursor, "direct")
        self._name, self._reader = name, reader

    async def poll(self, receive: Receiver) -> None:
        await self._reader.follow(self.cursor, self._name.encode(), receive)


class PrivateQueue:
    """A queue in this process's memory. owner identifies the connection of an exclusive queue."""

    def __init__(
        self,
        owner: object,
        creator: Caller,
        arguments: Mapping[str, Any],
        waits_out: Callable[[Error], bool],
    ) -> None:
        self.owner, self.creator, self._waits_out = owner, creator, waits_out
        self.inherited = False  # from a finished thread with the same ID
        self._handed_over = False  # see continue_from
        self._expires_ms: float = arguments.get("x-expires") or math.inf
        self._ttl_ms: float = arguments.get("x-message-ttl") or math.inf
        self._prioritized = "x-max-priority" in arguments
        self.feeds: dict[str, Feed] = {}  # by exchange
        self.subscriptions: list[PrivateSubscription] = []
        self.used = monotonic()
        # Each record is buffered with the time it was stored, and whether it was requeued.
        self._buffer: deque[tuple[Record, float, bool]] = deque()
        self._readers: dict[Feed, asyncio.Task[None]] = {}
        self._drained = Signal()

    @property
    def buffered(self) -> int:
        return len(self._buffer)

    @property
    def is_reply_queue(self) -> bool:
        return self.feeds.keys() == {""}

    @property
    def expired(self) -> bool:
        return not self.subscriptions and (monotonic() - self.used) * 1000 > self._expires_ms

    def take(self) -> Taken | None:
        self._drained.notify()
        while self._buffer:
            record, stored_ms, requeued = self._buffer.popleft()
            expires = float(dict(record.headers).get("mq-expires-at") or math.inf)
            if time() * 1000 <= min(expires, stored_ms + self._ttl_ms):
                return Taken(record, requeued, partial(self._settle, record, stored_ms))
        return None

    def _settle(self, record: Record, stored_ms: float, outcome: Outcome, _error: str) -> None:
        if outcome in ("requeue", "release"):
            self._buffer.appendleft((record, stored_ms, True))
            self.announce()

    def announce(self) -> None:
        for subscription in self.subscriptions:
            asyncio.get_running_loop().call_soon(subscription.demand.on_ready)

    async def get(self) -> Taken | None:
        self.used = monotonic()
        while not (taken := self.take()) and await self.fill():
            pass
        return taken

    async def fill(self) -> int:
        """Read until the buffer is full or has every stored message, and return its length."""
        for feed in list(self.feeds.values()):
            while len(self._buffer) < _BUFFERED_MAX:
                self._receive(feed, await feed.read())
                if feed.cursor.at_end:
                    break
        return len(self._buffer)

    async def purge(self) -> int:
        count = 0
        while True:
            buffered = await self.fill()
            count += buffered
            self._buffer.clear()
            self._drained.notify()
            if buffered < _BUFFERED_MAX:
                return count

    def _receive(self, feed: Feed, records: list[Record]) -> bool:
        if wanted := [(r, feed.stored_ms(r), False) for r in records if feed.wants(r)]:
            self._buffer += wanted
            if self._prioritized:
                self._buffer = deque(sorted(self._buffer, key=lambda entry: -_level(entry[0])))
            self.announce()
        return len(self._buffer) < _BUFFERED_MAX

    def update_readers(self) -> None:
        """Follow each feed while the queue has a consumer."""
        wanted = set(self.feeds.values()) if self.subscriptions else set()
        for feed in self._readers.keys() - wanted:
            self._readers.pop(feed).cancel()
        for feed in wanted - self._readers.keys():
            self._readers[feed] = spawn(self._follow(feed))

    async def _follow(self, feed: Feed) -> None:
        recovery = Recovery(feed.cursor.cluster, feed.cursor.place, Backoff(0.05, 2.0))

        def receive(records: list[Record]) -> bool:
            recovery.succeeded()
            return self._receive(feed, records)

        while True:
            await self._drained.until(lambda: len(self._buffer) < _BUFFERED_MAX)
            try:
                await feed.poll(receive)
            except Malformed as e:
                self._report(Error(f"cannot read topic {feed.cursor.place.topic!r}: {e}"))
                return
            except Error as e:
                if not e.temporary:
                    self._report(e)
                    return
                if not e.retriable and recovery.stop(e) and not self._waits_out(e):
                    self._report(e)
                await recovery.wait(e)

    def can_hand_over(self, place: Place) -> bool:
        unused = not (self.owner or self.subscriptions or self._handed_over)
        return unused and self.is_reply_queue and self.feeds[""].cursor.place == place

    def continue_from(self, earlier: PrivateQueue) -> None:
        """Go back to the first message that an earlier queue with this name didn't deliver."""
        offsets = [record.offset for record, _, _ in self._buffer + earlier._buffer]
        cursor = self.feeds[""].cursor
        cursor.position = min(cursor.position, earlier.feeds[""].cursor.position, *offsets)
        self._buffer.clear()
        earlier._handed_over = True

    def _report(self, error: Error) -> None:
        for subscription in self.subscriptions:
            subscription.failed = True
            subscription.demand.on_error(error)


class PrivateSubscription:
    """A Source for a private queue."""

    def __init__(self, queue: PrivateQueue, demand: Demand) -> None:
        self.queue, self.demand = queue, demand
        self.failed = False  # its consumer got an error
        # Celery drains a greenlet's consumer forever, so it would collect the results of every
        # later greenlet with the same ID.
        self._reserved_id = queue.creator.reserve_id()
        queue.subscriptions.append(self)
        queue.update_readers()

    def take(self) -> Taken | None:
        # A thread may wait for the finished thread's result first, on that thread's connection.
        if self.queue.inherited and self is not self.queue.subscriptions[-1]:
            return None
        return self.queue.take()

    def expecting(self) -> bool:
        return False  # a private queue reads ahead

    def stop(self) -> None:
        self.queue.subscriptions.remove(self)
        self.queue.update_readers()
        self.queue.announce()

    async def stopped(self) -> None:
        """The broker doesn't track a private queue's outcomes."""
