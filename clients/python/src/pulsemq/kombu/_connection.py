"""What Kombu sees as an open connection."""

import atexit
import itertools
import os
import weakref
from functools import partial
from typing import Any

from amqp.exceptions import RecoverableConnectionError

from pulsemq.kombu._channel import Channel
from pulsemq.kombu._dispatcher import Dispatcher
from pulsemq.kombu._inbox import Inbox
from pulsemq.kombu._session import Session
from pulsemq.kombu._settings import Settings

_open: weakref.WeakSet[Connection] = weakref.WeakSet()


class Connection:
    """A set of channels whose messages arrive in one inbox.

    The session reconnects on its own, so a broker restart or failover doesn't end a connection.
    After a fork, the child can publish on an inherited connection, but not consume.

    Celery leaves it to the garbage collector to close a finished thread's rpc:// connection.
    Nothing in the session may therefore refer to a connection, its channels or their callbacks.
    """

    def __init__(self, client: Any) -> None:
        self.client = client  # the kombu.Connection
        self.settings = Settings.of(client)
        self._process = os.getpid()
        self._session = Session.acquire(self.settings)
        try:
            self._session.check()
            self.inbox = Inbox()
        except BaseException:
            self._session.release()
            raise
        self.channels: set[Channel] = set()
        self.dispatchers: set[Dispatcher] = set()  # of the open channels
        self.owner = object()  # identifies the connection's exclusive queues
        self.worker_name = ""  # the node name of the Celery worker that consumes on it
        self.closed = False
        self._channel_ids = itertools.count(1)
        self._hub: Any = None
        _open.add(self)
        # A finalizer must not block, because it can run on any thread, including the session's.
        close = partial(_close_abandoned, self._session, self.dispatchers, self.inbox, self.owner)
        self._finalizer = weakref.finalize(self, self._session.loop.callbacks.add, close)
        self._finalizer.atexit = False

    @property
    def inherited(self) -> bool:
        return self._process != os.getpid()

    def require_own_process(self) -> None:
        if self.inherited:
            raise RecoverableConnectionError("the connection was opened before a fork; reconnect")

    def session(self) -> Session:
        if self._session.process != os.getpid():
            self._session = Session.acquire(self.settings)
        return self._session

    def channel(self) -> Channel:
        channel = Channel(self, next(self._channel_ids))
        self.channels.add(channel)
        return channel

    def drain_events(self, timeout: float | None = None) -> None:
        self.require_own_process()
        self.inbox.run_one(timeout)

    def register(self, hub: Any) -> None:
        """Have Celery's event loop deliver messages as they arrive."""
        self._hub = hub
        hub.add_reader(self.inbox.fileno(), self.inbox.run_waiting)

    def unregister(self) -> None:
        hub, self._hub = self._hub, None
        if hub and not self.inherited and self.inbox.fileno() in hub.readers:
            hub.remove(self.inbox.fileno())

    def close(self) -> None:
        if self.closed:
            return
        self.closed = True
        self._finalizer.detach()
        self.unregister()
        try:
            for channel in list(self.channels):
                channel.close()
        finally:
            self.inbox.close()
            if self._session.process == os.getpid():
                self._session.run(lambda host: host.delete_exclusive_queues(self.owner))
                self._session.release()


def _close_abandoned(
    session: Session, dispatchers: set[Dispatcher], inbox: Inbox, owner: object
) -> None:
    """Release what a collected connection held. A forked child lacks the thread that runs this."""
    try:
        for dispatcher in dispatchers:
            session.run(dispatcher.close)
        session.run(lambda host: host.delete_exclusive_queues(owner))
    finally:
        inbox.close()
        session.release()


@atexit.register
def _close_consumers() -> None:
    """Send the last acks and release the unacked messages of a program that didn't close.

    Other connections have nothing to send. Under gevent, Celery still drains one per finished
    greenlet, and would log an error for each one that is closed.
    """
    for connection in list(_open):
        if not connection.inherited and any(d.used_work_queue for d in connection.dispatchers):
            connection.close()
