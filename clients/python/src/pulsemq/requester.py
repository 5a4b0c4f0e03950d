"""The calling side of "Request and reply" in docs/protocol/behaviour.md."""

import asyncio
import contextlib
import random
import secrets
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from pulsemq._arguments import require_string
from pulsemq._cluster import Cluster, Place
from pulsemq._handler_call import current_call
from pulsemq._headers import Headers
from pulsemq._tasks import Closing, fail, spawn
from pulsemq.consumer import Consumer
from pulsemq.errors import Closed, Error, PartitionError, ReplyError
from pulsemq.options import ConsumerOptions, require_positive
from pulsemq.producer import Producer
from pulsemq.record import Record


class _Replies(Consumer):
    """Reads one partition of a topic, chosen at random."""

    def _select(self, places: list[Place]) -> list[Place]:
        return [] if self._partitions else [random.choice(places)]


class Requester(Closing):
    """Sends requests and waits for their replies. Any number of requests may be pending."""

    def __init__(self, cluster: Cluster, reply_topic: str) -> None:
        require_string("reply_topic", reply_topic, "pass the name of one topic")
        self._topic, self._producer = reply_topic, Producer(cluster)._for_sdk()
        self._cluster = cluster
        self._replies = self._new_reader()
        self._pending: dict[bytes | None, asyncio.Future[Record]] = {}  # by correlation ID
        self._reading: asyncio.Task[None] | None = None
        self._failure: Closed | None = None

    def _new_reader(self) -> _Replies:
        options: ConsumerOptions = {"start": "latest", "reset": "earliest", "skip_damaged": True}
        return _Replies(self._cluster, (self._topic,), options)

    async def request(
        self,
        topic: str,
        value: bytes | str | None,
        *,
        timeout: float = 30.0,
        key: bytes | str | None = None,
        headers: Headers = (),
        priority: int = 0,
    ) -> Record:
        """Send a request and return the first reply.

        Raises ReplyError if the responder failed, and TimeoutError if no reply arrives in time.
        The request expires at the timeout, but it may already have been processed by then.
        """
        require_positive(timeout=timeout)
        if topic == self._topic:
            raise ValueError(f"a request to {topic!r} would be its own reply; use another topic")
        if self._failure:
            raise self._failure
        deadline = datetime.now(UTC) + timedelta(seconds=timeout)
        correlation = secrets.token_urlsafe(16).encode()
        replied = self._pending[correlation] = asyncio.Future[Record]()
        call = current_call.set(None)  # the caller gets every failure, so a handler needn't wait
        try:
            async with asyncio.timeout(timeout):
                listed = [
                    *(headers.items() if isinstance(headers, Mapping) else headers),
                    ("reply-to", self._topic),
                    ("reply-partition", str(await self._listen())),
                    ("correlation-id", correlation),
                ]
                await self._producer.send(
                    topic, value, key=key, headers=listed, expires_at=deadline, priority=priority
                )
                reply = await replied
        except TimeoutError:
            raise TimeoutError(f"no reply from topic {topic!r} in {timeout} seconds") from None
        finally:
            del self._pending[correlation]
            with contextlib.suppress(ValueError):  # the garbage collector has another context
                current_call.reset(call)
        if (text := dict(reply.headers).get("reply-error")) is not None:
            raise ReplyError(text.decode(errors="replace"))
        return reply

    async def _listen(self) -> int:
        """Start reading at the end of the reply partition, and return its number."""
        await self._replies.begin()
        self._reading = self._reading or spawn(self._read())
        for _, partition in self._replies.positions():
            return partition
        raise Closed("the requester is closed")

    async def _read(self) -> None:
        """Pass on replies. An error fails the pending requests, and the next one starts over."""
        error = await self._read_until_error()
        for replied in self._pending.values():
            fail(replied, error)
        if isinstance(error, Closed):
            self._failure = error
        else:
            await self._replies.close()
            self._replies, self._reading = self._new_reader(), None

    async def _read_until_error(self) -> Error:
        while True:
            try:
                async for reply in self._replies:
                    replied = self._pending.get(dict(reply.headers).get("correlation-id"))
                    if replied and not replied.done():
                        replied.set_result(reply)
                return Closed("the requester is closed")
            except Error as e:
                if not isinstance(e, PartitionError) or e.stopped:
                    return e

    async def close(self, timeout: float = 0) -> None:
        """Close the requester. Pending requests fail with Closed."""
        await self._replies.close()
        await self._producer._shut_down(timeout)
