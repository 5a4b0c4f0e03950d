"""The exchanges, work queues and bindings that all processes share, in a compacted topic."""

import asyncio
import json
from time import monotonic
from typing import Any, Literal

from pulsemq._create_queue import topic_exists
from pulsemq.client import Client
from pulsemq.kombu._cursor import Cursor
from pulsemq.producer import Producer

# Each entry has a kind, a name and a value:
#   exchange  (exchange,)                     its type
#   private   (exchange,)                     True once a private queue has been bound to it
#   queue     (queue,)                        the work queue's highest priority
#   binding   (exchange, queue, routing key)  True
Kind = Literal["exchange", "private", "queue", "binding"]

_CONFIG = {"cleanup.policy": "compact", "durability": "sync"}

# A copy that is older than this many seconds is read again from the start, because compaction may
# have removed tombstones that it has not seen.
_AGE_MAX = 3600


class Registry:
    """A process's copy of the registry. It is current as of the last call to refresh."""

    def __init__(self, client: Client, producer: Producer, topic: str) -> None:
        self._client, self._producer, self._topic = client, producer, topic
        self._entries: dict[tuple[str, str], dict[tuple[str, ...], Any]] = {}
        self._cursor: Cursor | None = None
        self._refreshed = 0.0  # when the last successful refresh began
        self._lock = asyncio.Lock()

    def get(self, kind: Kind, name: str, *rest: str) -> Any:
        return self._entries.get((kind, name), {}).get(rest)

    def bindings(self, exchange: str) -> list[tuple[str, ...]]:
        """Return the queue and routing key of each of an exchange's bindings."""
        return list(self._entries.get(("binding", exchange), ()))

    def exchanges(self) -> list[str]:
        """Return the exchanges that have bindings."""
        return [name for kind, name in self._entries if kind == "binding"]

    async def put(self, kind: Kind, *name: str, value: object) -> None:
        """Store an entry, or delete it if the value is None. The caller has just refreshed."""
        if self.get(kind, *name) != value:
            encoded = None if value is None else json.dumps(value)
            await self._producer.send(self._topic, encoded, key=json.dumps([kind, *name]))
            await self.refresh()

    async def refresh(self) -> None:
        """Read every change that was stored before this call. Concurrent calls share a request."""
        called = monotonic()
        async with self._lock:
            if self._refreshed > called:
                return
            began, cursor, entries = monotonic(), self._cursor, self._entries
            self._cursor = None  # after a failure, the topic may be a different one
            if not cursor or began - self._refreshed > _AGE_MAX:
                cursor, entries = await self._open(), {}
            while True:
                for record in await cursor.read():
                    kind, name, *rest = json.loads(record.key or b"")
                    named = entries.setdefault((kind, name), {})
                    named[tuple(rest)] = json.loads(record.value or b"null")
                    if record.value is None:
                        del named[tuple(rest)]
                if cursor.at_end:
                    break
            self._cursor, self._entries, self._refreshed = cursor, entries, began

    async def _open(self) -> Cursor:
        admin = self._client.admin
        if not await topic_exists(admin, self._topic):
            await admin.create_topic(self._topic, 1, config=_CONFIG, exist_ok=True)
        return await Cursor.open(self._client._cluster, self._topic, "earliest")
