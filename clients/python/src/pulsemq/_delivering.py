"""A consumer's subscription at one broker."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from typing import TYPE_CHECKING

from pulsemq._cluster import Cluster, Topic
from pulsemq._connection import Connection
from pulsemq._protocol.credit import CreditRequest
from pulsemq._protocol.deliver import DeliverPush
from pulsemq._protocol.shared import TopicPartition
from pulsemq._protocol.subscribe import SubscribePartition, SubscribeRequest, SubscribeResponse
from pulsemq._subscription import Subscription
from pulsemq._tasks import supervise
from pulsemq._wire import ITEMS_MAX, Malformed
from pulsemq.errors import Error, Refused

if TYPE_CHECKING:
    from pulsemq._fetcher import Fetcher
    from pulsemq._partition import Partition

_Key = tuple[bytes, int]  # a topic ID and a partition number


class Delivering(Subscription["Partition"]):
    """Receives pushes, and sends changes of its partitions with one SUBSCRIBE in flight.

    In push mode, credit is returned when the application has read a push. In pull mode, it is
    returned while the buffer has room, and a partition that has buffered enough goes back to
    fetching. That partition keeps the pushes in transit, so that it doesn't download them again.
    Cookies identify the pushes that were sent before a partition left.
    """

    def __init__(self, cluster: Cluster, fetcher: Fetcher, live: Connection) -> None:
        self._window = fetcher.buffer_bytes
        if fetcher.mode == "pull":  # all brokers' pushes in transit must fit in half the buffer
            self._window = max(self._window // (2 * max(len(cluster.brokers), 2)), 1)
        self._credit = self._window  # granted and not used yet
        opening = SubscribeRequest(0, [], [], self._window, False)
        super().__init__(live, opening, SubscribeResponse)
        self._cluster, self._fetcher, self._cookies = cluster, fetcher, itertools.count()
        self._partitions: dict[_Key, tuple[int, Partition]] = {}
        self._to_add: dict[_Key, SubscribePartition] = {}
        self._to_remove: set[_Key] = set()
        self._leaving: set[_Key] = set()  # these accept pushes until the broker has removed them
        self._owed = 0  # bytes of credit
        self._sending: asyncio.Task[None] | None = None
        self._refreshing = supervise(self._refresh_metadata(), fetcher.on_crash)
        self.closed = False
        cluster.on_move.add(self._leader_moved)

    @property
    def starved(self) -> bool:
        """Whether a partition that is not paused waits for credit."""
        return self._credit <= 0 and any(not p.paused for _, p in self._partitions.values())

    def follow(self, p: Partition) -> asyncio.Future[None]:
        """Add a partition, and return a future that completes when the partition leaves."""
        cookie, key = next(self._cookies) % 2**32, p.place[1:]
        self._partitions[key], p.subscription = (cookie, p), self
        self._to_add[key] = SubscribePartition(*key, -1, p.next, p.next_epoch, cookie)
        self._ends[p] = asyncio.get_running_loop().create_future()
        self._send_soon()
        if self._credit <= 0:
            self._fetcher.arrived.notify()  # the reader makes room
        return self._ends[p]

    def remove(self, p: Partition, error: Exception | None = None) -> None:
        key, p.subscription = p.place[1:], None
        del self._partitions[key]
        if key in self._leaving:
            self._leaving.remove(key)
        elif not self._to_add.pop(key, None):
            self._to_remove.add(key)
            self._send_soon()
        if error:
            self.end(p, error)
        elif not (ended := self._ends.pop(p)).done():
            ended.set_result(None)

    def _leave(self, key: _Key) -> None:
        if key not in self._leaving:
            self._leaving.add(key)
            self._to_remove.add(key)
            self._send_soon()

    def _find(self, key: _Key, cookie: int) -> Partition | None:
        current, p = self._partitions.get(key, (-1, None))
        return p if current == cookie else None

    def _send_soon(self) -> None:
        if not self._sending and not self.closed:
            self._sending = supervise(self._send_changes(), self._fetcher.on_crash)

    async def _send_changes(self) -> None:
        try:
            await self._opened
            while (self._to_add or self._to_remove) and not self.closed:
                await self._send_change()
        except Error as e:  # it is no longer known which partitions the broker has
            self.close(e)
        self._sending = None

    async def _send_change(self) -> None:
        count = min(len(self._to_remove), ITEMS_MAX)
        removed = [TopicPartition(*self._to_remove.pop()) for _ in range(count)]
        # Additions only fill the remainder, so that none overtakes its partition's removal.
        keys = list(itertools.islice(self._to_add, ITEMS_MAX - count))
        added = [self._to_add.pop(key) for key in keys]
        response = await self.change(SubscribeRequest(self.id, added, removed, 0, False))
        for key in self._leaving - self._to_remove:
            self.remove(self._partitions[key][1])
        errors = {(e.topic_id, e.partition): e.error for e in response.errors}
        for key, item in zip(keys, added, strict=True):
            if p := self._find(key, item.cookie):
                if key in errors:
                    self.remove(p, Refused(errors[key]))
                elif self._fetcher.mode == "pull" or p.recovery.stopped:
                    p.recovery.succeeded()

    async def _refresh_metadata(self) -> None:
        while True:
            await asyncio.sleep(self._cluster.settings.metadata_age)
            for name in {p.place.topic for _, p in self._partitions.values()}:
                with contextlib.suppress(Error):  # the subscription gets its own errors
                    await self._cluster.topic(name)

    def _leader_moved(self, topic: Topic, number: int) -> None:
        _, p = self._partitions.get((topic.id, number), (-1, None))
        if p and topic.leaders[number] != self.live.hello.node_id:
            self.remove(p)

    def _listen(self, push: bytes | Error) -> None:
        if isinstance(push, bytes):
            self.receive(push)
        else:
            self.close(push)

    def receive(self, payload: bytes) -> None:
        push, fetcher = DeliverPush.decode(payload), self._fetcher
        size, accepted = len(push.batches), False
        release = self._return_credit if fetcher.mode == "push" else None
        self._credit -= size
        if p := self._find((push.topic_id, push.partition), push.cookie):
            if push.error:
                self.remove(p, Refused(push.error))
            elif fetcher.mode == "pull" and not fetcher.buffer.can_accept(size):
                self.remove(p)
            else:
                if fetcher.is_full(p):
                    self._leave(p.place[1:])
                try:
                    accepted = fetcher.accept(p, push.batches, release)
                except Malformed as e:
                    self.remove(p, e)
        if not (accepted and release):
            self._return_credit(size)
        if self._credit <= 0:
            fetcher.arrived.notify()  # the reader makes room

    def _return_credit(self, size: int) -> None:
        self._owed += size
        if self._fetcher.mode == "push":
            self._send_credit()
        elif self._owed > self._window // 4:
            self._fetcher.buffer.when_room(self._send_credit)

    def _send_credit(self) -> None:
        if self._owed and not self.closed:
            self.live.tell(CreditRequest(self.id, self._owed))
            self._credit += self._owed
            self._owed = 0

    def close(self, error: Error | None = None) -> None:
        if self.closed:
            return
        self.closed = True
        self._refreshing.cancel()
        self._cluster.on_move.discard(self._leader_moved)
        self.live.listeners.pop(self.id, None)
        for _, p in list(self._partitions.values()):
            self.remove(p, error)
        if not self.broken:
            self.change(SubscribeRequest(self.id, [], [], 0, True))
