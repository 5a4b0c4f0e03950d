"""What brokers push: records to a consumer, and leased ones to the member of a queue group."""

import asyncio

from pulsemq._connection import Connection
from pulsemq._protocol.lease import LeaseResponse
from pulsemq._protocol.subscribe import SubscribeResponse
from pulsemq._tasks import fail
from pulsemq._wire import Message
from pulsemq.errors import Error, Refused


class Subscription[Key]:
    """One subscription on one connection. It is opened empty; partitions add themselves."""

    def __init__(
        self, live: Connection, opening: Message, kind: type[SubscribeResponse | LeaseResponse]
    ) -> None:
        self.live, self._kind = live, kind
        self._opened = self.change(opening)
        self.id = live.last_id
        self._ends: dict[Key, asyncio.Future[None]] = {}
        live.listeners[self.id] = self._listen

    @property
    def broken(self) -> bool:
        return bool(self.live.failure or (self._opened.done() and self._opened.exception()))

    def change(self, request: Message) -> asyncio.Future[SubscribeResponse | LeaseResponse]:
        return self.live.ask(request, self._kind)

    async def add(self, key: Key, request: Message) -> asyncio.Future[None]:
        """Add a partition. What is returned fails with the reason when no more of it comes."""
        await asyncio.shield(self._opened)
        ended = self._ends[key] = asyncio.get_running_loop().create_future()
        for refused in (await self.change(request)).errors:
            raise Refused(refused.error)
        return ended

    def end(self, key: Key, why: Exception) -> None:
        if ended := self._ends.pop(key, None):
            fail(ended, why)

    def _listen(self, push: bytes | Error) -> None:
        if isinstance(push, bytes):
            self.receive(push)
        else:
            for key in list(self._ends):
                self.end(key, push)

    def receive(self, payload: bytes) -> None:
        raise NotImplementedError
