"""Passing work from the session's thread to the thread that drains a connection."""

from __future__ import annotations

import contextlib
import socket
from collections import deque
from collections.abc import Callable
from time import monotonic

# The solo pool runs a task inside its call, and acks or shuts down only between batches.
_BATCH_SECONDS = 0.005


class Inbox:
    """A queue of calls with a file descriptor that is readable while calls are waiting.

    The channels' prefetch limits bound its length.
    """

    def __init__(self) -> None:
        self._calls: deque[Callable[[], bool]] = deque()
        self._reader, self._writer = socket.socketpair()
        self._writer.setblocking(False)
        self._signaled = False

    def fileno(self) -> int:
        return self._reader.fileno()

    def put(self, call: Callable[[], bool]) -> None:
        """Add a call, which returns whether it delivered a message. Any thread may do this."""
        self._calls.append(call)
        self._signal()

    def _signal(self) -> None:
        if not self._signaled:
            self._signaled = True
            with contextlib.suppress(OSError):  # the inbox was closed
                self._writer.send(b"\0")

    def _await_signal(self, timeout: float | None) -> None:
        self._reader.settimeout(timeout)
        try:
            self._reader.recv(64)
        except BlockingIOError:
            raise TimeoutError("timed out") from None
        self._signaled = False

    def run_one(self, timeout: float | None) -> None:
        """Deliver one message, or raise TimeoutError."""
        deadline = None if timeout is None else monotonic() + timeout
        while True:
            try:
                call = self._calls.popleft()
            except IndexError:
                self._await_signal(None if deadline is None else max(deadline - monotonic(), 0))
            else:
                if call():
                    return

    def run_waiting(self) -> None:
        """Make a batch of waiting calls, for an event loop that watches the file descriptor."""
        with contextlib.suppress(TimeoutError):
            self._await_signal(0)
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
        self._calls.clear()
        self._reader.close()
        self._writer.close()
