"""The names that transactions run under: "Names" in docs/protocol/behaviour.md."""

import asyncio
import contextlib
import uuid
from collections import deque
from collections.abc import AsyncIterator
from dataclasses import dataclass
from time import monotonic

from pulsemq._backoff import retry
from pulsemq._cluster import Cluster
from pulsemq._connection import Connection
from pulsemq._partitioner import partition_for
from pulsemq._protocol.end_transaction import EndTransactionRequest, EndTransactionResponse
from pulsemq._protocol.init_transaction import InitTransactionRequest, InitTransactionResponse
from pulsemq._protocol.shared import TransactionRef
from pulsemq.errors import Code, Error, Refused

_TOPIC = "__pulsemq.transactions"
_NAMES_MAX = 256
_IDLE_SECONDS_MAX = 600
_ABORT_SECONDS = 2


@contextlib.asynccontextmanager
async def _coordinator(cluster: Cluster, name: str) -> AsyncIterator[Connection]:
    """Connect to a name's coordinator, or to any broker if no transaction has run yet."""
    places = []
    try:
        places = (await cluster.topic(_TOPIC)).places
    except Refused as e:
        # A broker without transactions may also reject the topic's name.
        if e.code not in (Code.UNKNOWN_TOPIC, Code.INVALID_NAME, Code.NOT_ALLOWED):
            raise
    if not places:
        yield await cluster.any()
        return
    async with cluster.leader("produce", places[partition_for(name.encode(), len(places))]) as live:
        yield live


@dataclass(slots=True, eq=False)
class Name:
    """A transactional ID. It runs one transaction at a time."""

    cluster: Cluster
    ref: TransactionRef
    timeout_ms: int
    live: Connection  # the name becomes invalid when this connection closes
    used: float = 0
    in_doubt: bool = False  # a commit was sent, and its outcome is not known

    async def commit(self) -> None:
        """Commit, and retry with no time limit."""
        request, sent = EndTransactionRequest(self.ref, True), 0

        async def attempt() -> tuple[Connection, EndTransactionResponse]:
            nonlocal sent
            async with _coordinator(self.cluster, self.ref.name) as live:
                sent, self.in_doubt = sent + 1, True
                return live, await live.ask(request, EndTransactionResponse)

        try:
            live, answer = await retry(attempt)
        except Refused as e:
            never_began = e.code == Code.UNKNOWN_TRANSACTION and sent == 1
            if never_began or e.code == Code.TRANSACTION_ABORTED:
                self.in_doubt = False
            raise
        self.ref = TransactionRef(self.ref.name, answer.producer_id, answer.producer_epoch)
        self.in_doubt = False
        # A retry keeps the old connection, so that the pool drops the name if that one has closed.
        if sent == 1:
            self.live = live

    async def abort(self) -> None:
        """Try to abort. A failure is harmless: a transaction commits only if its client asks."""

        async def attempt() -> None:
            async with _coordinator(self.cluster, self.ref.name) as live:
                await live.ask(EndTransactionRequest(self.ref, False), EndTransactionResponse)

        with contextlib.suppress(Error):
            await retry(attempt, _ABORT_SECONDS)


class Names:
    """A client's pool of names."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._room = asyncio.Semaphore(_NAMES_MAX)
        self._idle: deque[Name] = deque(maxlen=_NAMES_MAX)  # least recently used first

    async def take(self, timeout_ms: int) -> Name:
        """Return a name with the given timeout. The caller must call give afterward."""
        await self._room.acquire()
        try:
            seconds = self._cluster.settings.request_timeout
            return self._reuse(timeout_ms) or await retry(lambda: self._create(timeout_ms), seconds)
        except BaseException:
            self._room.release()
            raise

    def give(self, name: Name | None) -> None:
        """End the use of a name. Pass None if the name must not be used again."""
        if name:
            name.used = monotonic()
            self._idle.append(name)
        self._room.release()

    def _reuse(self, timeout_ms: int) -> Name | None:
        while name := next((n for n in reversed(self._idle) if n.timeout_ms == timeout_ms), None):
            self._idle.remove(name)
            if not name.live.failure and monotonic() - name.used < _IDLE_SECONDS_MAX:
                return name
        return None

    async def _create(self, timeout_ms: int) -> Name:
        name = uuid.uuid4().hex
        async with _coordinator(self._cluster, name) as live:
            request = InitTransactionRequest(name, timeout_ms)
            answer = await live.ask(request, InitTransactionResponse)
        ref = TransactionRef(name, answer.producer_id, answer.producer_epoch)
        return Name(self._cluster, ref, timeout_ms, live)
