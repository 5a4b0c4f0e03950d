"""Passing work from the session's thread to the thread that drains a connection."""

import contextlib
import socket
from collections import deque
from collections.abc import Callable
from queue import Empty
from time import monotonic

from pulsemq._threads import Mailbox

# The solo pool runs a task inside its call, and acks or shuts down only between batches.
_BATCH_SECONDS = 0.005


class Inbox:
    """A queue of calls. The channels' prefetch limits bound its length.

    It opens sockets only for an event loop, because Celery never closes a greenlet's connection.
    """

    def __init__(self) -> None:
        self._calls: deque[Callable[[], bool]] = deque()
        self._waiters: deque[Mailbox[None]] = deque()  # whoever removes one must wake it
        self._sockets: tuple[socket.socket, socket.socket] | None = None  # reader and writer
        self._signaled = False
        self._closed = False

    def fileno(self) -> int:
        """Return a file descriptor that is readable while calls are waiting, or -1 after close."""
        if not self._sockets and not self._closed:
            reader, writer = socket.socketpair()
            reader.setblocking(False)
            writer.setblocking(False)
            self._sockets = reader, writer
            if self._calls:
                self._signal()
        return self._sockets[0].fileno() if self._sockets else -1

    def put(self, call: Callable[[], bool]) -> None:
        """Add a call, which returns whether it delivered a message. Any thread may do this."""
        self._calls.append(call)
        self._wake()
        self._signal()

    def _wake(self) -> None:
        while self._waiters:
            with contextlib.suppress(IndexError):  # the waiter has just timed out
                self._waiters.popleft().put(None)

    def _signal(self) -> None:
        if self._sockets and not self._signaled:
            self._signaled = True
            with contextlib.suppress(OSError):  # the inbox was closed
                self._sockets[1].send(b"\0")

    def _wait(self, timeout: float | None) -> None:
        waiter = Mailbox[None]()
        self._waiters.append(waiter)
        try:
            if self._closed:
                raise OSError("the connection is closed")
            if not self._calls:
                waiter.get(timeout=timeout)
        except Empty:
            raise TimeoutError("timed out") from None
        finally:
            with contextlib.suppress(ValueError):  # it has been woken
                self._waiters.remove(waiter)
                waiter.put(None)  # under gevent, this releases the mailbox's watcher

    def run_one(self, timeout: float | None) -> None:
        """Deliver one message, or raise TimeoutError."""
        deadline = None if timeout is None else monotonic() + timeout
        while True:
            try:
                call = self._calls.popleft()
            except IndexError:
                self._wait(None if deadline is None else max(deadline - monotonic(), 0))
            else:
                if call():
                    return

    def run_waiting(self) -> None:
        """Make a batch of waiting calls, for an event loop that watches the file descriptor."""
        if self._sockets:
            with contextlib.suppress(BlockingIOError):
                self._sockets[0].recv(64)
                self._signaled = False
        deadline = monotonic() + _BATCH_SECONDS
        try:
            while self._calls:
                self._calls.popleft()()
                if monotonic() >= deadline:
                    break
        finally:
            if self._calls:
                self._signal()

    def close(self) -> None:
        self._closed = True
        self._calls.clear()
        self._wake()
        for end in self._sockets or ():
            end.close()
