"""One long poll per partition for all of a process's reply queues.

Celery has a reply queue for each thread or greenlet, and never cancels a greenlet's consumer. If
each queue polled for itself, every result would be fetched once per queue in its partition.
"""

import asyncio
import copy
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

from pulsemq._tasks import fail, spawn
from pulsemq.kombu._cursor import FETCH_WAIT, Cursor
from pulsemq.record import Record

# Accepts records, and returns whether it has room for more.
Receiver = Callable[[list[Record]], bool]


class _Follower(NamedTuple):
    cursor: Cursor
    key: bytes
    receive: Receiver


class SharedReader:
    """Reads a partition while it has followers. No follower's cursor is behind the reader's."""

    def __init__(self) -> None:
        self._followers: dict[asyncio.Future[None], _Follower] = {}  # by what follow waits for
        self._running: tuple[Cursor, asyncio.Task[None]] | None = None

    async def follow(self, cursor: Cursor, key: bytes, receive: Receiver) -> None:
        """Advance a cursor and pass on the records with a key, until the receiver is full."""
        while self._running and cursor.position < self._running[0].position:
            if not receive([r for r in await cursor.read() if r.key == key]):
                return
        if not self._running:
            shared = copy.copy(cursor)
            self._running = shared, spawn(self._run(shared))
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._followers[done] = _Follower(cursor, key, receive)
        try:
            await done
        finally:
            del self._followers[done]
            if self._running and not self._followers:
                self._running[1].cancel()
                self._running = None

    async def _run(self, shared: Cursor) -> None:
        try:
            while True:
                before = shared.position
                records = await shared.read(FETCH_WAIT)
                if shared.position < before:  # the partition has lost its last records
                    for follower in self._followers.values():
                        follower.cursor.position = shared.position
                elif shared.position > before:
                    self._distribute(records, shared.position)
        except Exception as e:
            self._running = None
            for done in self._followers:
                fail(done, e)

    def _distribute(self, records: list[Record], position: int) -> None:
        by_key: defaultdict[bytes | None, list[Record]] = defaultdict(list)
        for record in records:
            by_key[record.key].append(record)
        for done, (cursor, key, receive) in self._followers.items():
            if cursor.position < position and not done.done():
                start, cursor.position = cursor.position, position
                if key in by_key and not receive([r for r in by_key[key] if r.offset >= start]):
                    done.set_result(None)
