"""The client and event loop thread that a process's Kombu connections share.

Celery declares a reply queue on one connection and reads it on another, so private queues can't
belong to a connection. Sharing also saves sockets, because Celery opens many connections.
"""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable

from pulsemq import _address
from pulsemq._cluster import Cluster
from pulsemq._loop import Loop
from pulsemq._protocol.metadata import MetadataRequest, TopicSelection
from pulsemq._tasks import within
from pulsemq.client import Client
from pulsemq.errors import Code, Error
from pulsemq.kombu._errors import translate
from pulsemq.kombu._settings import Settings
from pulsemq.kombu._virtual_host import VirtualHost

_CLOSE_WAIT = 2.0


class Session:
    """It lasts while a connection uses it or it has a private queue."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.process = os.getpid()
        self.loop = Loop()
        self._host: VirtualHost | None = None
        self._connecting = asyncio.Lock()
        self._users = 0

    @classmethod
    def acquire(cls, settings: Settings) -> Session:
        """Return the session for some settings. The caller must release it."""
        with _open.lock:
            if settings not in _open.sessions:
                _open.sessions[settings] = cls(settings)
            session = _open.sessions[settings]
            session._users += 1
        return session

    def release(self) -> None:
        with _open.lock:
            self._users -= 1
            if self._users or (self._host and self._host.private):
                return
            del _open.sessions[self._settings]
        try:
            if host := self._host:
                self.loop.wait(lambda: within(_CLOSE_WAIT, host.client.close(0)))
        finally:
            self.loop.end()

    def run[T](self, work: Callable[[VirtualHost], Awaitable[T]]) -> T:
        """Run a function on the event loop and wait for it. Its errors become Kombu's."""

        async def connected() -> T:
            host = self._host or await self._connect()
            try:
                return await work(host)
            except Error as e:
                if e.code == Code.UNKNOWN_TOPIC:
                    host.forget_topics()
                raise

        try:
            return self.loop.wait(connected)
        except Error as e:
            raise translate(e) from e

    async def _connect(self) -> VirtualHost:
        """Make one attempt, so that Kombu's retry policy and failover list stay in charge."""
        async with self._connecting:
            if not self._host:
                cluster = Cluster(_address.parse(self._settings.hosts), self._settings.for_dialer())
                cluster.dialer.rejections.fixed = False  # Kombu decides when to stop retrying
                try:
                    await _ping(cluster)
                except BaseException:
                    cluster.dialer.close()
                    raise
                self._host = VirtualHost(Client(cluster), self._settings, _open.hosts)
            return self._host

    def drops_notification(self, error: Error) -> bool:
        """Return whether an event or a remote control reply is dropped after an error."""
        host = self._host
        return error.retriable or bool(host and host.has_worker and host.waits_out(error))

    def check(self) -> None:
        """Raise a connection error unless a broker responds."""
        self.run(lambda host: _ping(host.client._cluster))


async def _ping(cluster: Cluster) -> None:
    await cluster.metadata(MetadataRequest(TopicSelection.NAMES, [], [], b"", 0))


class _OpenSessions:
    """The sessions of this process."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.sessions: dict[Settings, Session] = {}
        # A forked child shares its parent's sockets and epoll set. It keeps the parent's sessions
        # referenced, so that no finalizer touches them.
        self._inherited: list[Session] = []

    def hosts(self) -> list[VirtualHost]:
        """Return the hosts of the connected sessions. Event loops call it without the lock."""
        return [session._host for session in self.sessions.copy().values() if session._host]

    def reset_after_fork(self) -> None:
        self._inherited += self.sessions.values()
        self.lock, self.sessions = threading.RLock(), {}


_open = _OpenSessions()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_open.reset_after_fork)
