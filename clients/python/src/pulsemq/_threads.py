"""Threads that are real threads even when gevent has patched the standard library.

Python tracks the running event loop per OS thread. If the client's loop ran in a greenlet, every
other greenlet would see it, and Django would refuse to run database queries.
"""

import asyncio
import sys
import threading
from _queue import Empty, SimpleQueue  # gevent replaces the one in the queue module
from collections.abc import Callable
from importlib import import_module
from threading import get_ident
from typing import Any

from pulsemq._tasks import log

CALLBACKS_MAX = 1 << 16
_WAIT_MAX = 1e9  # seconds; a queue rejects an infinite timeout


def _gevent(module: str = "threading") -> Any:
    """Return the gevent module if it has patched a standard module, and None otherwise."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched(module) else None


def new_event_loop() -> asyncio.AbstractEventLoop:
    """Return an event loop that another thread can run."""
    if gevent := _gevent("selectors"):  # its selector would be tied to the current thread
        selector = gevent.monkey.get_original("selectors", "DefaultSelector")
        return asyncio.SelectorEventLoop(selector())
    return asyncio.new_event_loop()


def identity() -> int:
    """Return the ID of the current OS thread."""
    gevent = _gevent()
    return int(gevent.monkey.get_original("_thread", "get_ident")() if gevent else get_ident())


def start(name: str, run: Callable[[], object]) -> None:
    """Start a daemon thread."""
    if gevent := _gevent():
        gevent.monkey.get_original("_thread", "start_new_thread")(run, ())
    else:
        threading.Thread(target=run, name=name, daemon=True).start()


def relay[T](function: Callable[[T], None]) -> Callable[[T], None]:
    """Wrap a function that wakes the current thread, so that another thread can call it once."""
    gevent = _gevent()
    if not gevent:
        return function
    watcher, values = gevent.get_hub().loop.async_(), []

    def send(value: T) -> None:
        values.append(value)
        watcher.send()

    def receive() -> None:
        watcher.close()
        gevent.spawn(function, values[0])

    watcher.start(receive)
    return send


class Mailbox[T]:
    """Passes one value from any thread to the thread or greenlet that created the mailbox.

    It has no lock, so a signal handler can use another mailbox while this one is in use.
    """

    put: Callable[[T], object]
    get: Callable[..., T]  # takes a timeout, like a queue's

    def __init__(self) -> None:
        queue = import_module("gevent.queue").Queue() if _gevent() else SimpleQueue()
        self.put, self.get = relay(queue.put), queue.get


class Callbacks:
    """Runs the application's callbacks in order, on a thread where they cannot block the client."""

    def __init__(self) -> None:
        self._waiting: SimpleQueue[Callable[[], object] | None] = SimpleQueue()
        self._thread = 0
        self._ended = False
        start("pulsemq-callbacks", self._run)

    def _run(self) -> None:
        self._thread = identity()
        while callback := self._waiting.get():
            try:
                callback()
            except BaseException:
                log.exception("a callback raised an exception")

    def add(self, callback: Callable[[], object]) -> None:
        self._waiting.put(callback)

    def wait_if_full(self) -> None:
        """Slow down a sender while the callbacks are far behind, which bounds their queue."""
        if self._waiting.qsize() >= CALLBACKS_MAX:
            self.wait()

    def wait(self, timeout: float | None = None) -> None:
        """Wait for the callbacks that have been added, unless the caller is one of them.

        They get at least a second, even if the timeout is shorter.
        """
        if identity() != self._thread and not self._ended:
            done = Mailbox[None]()
            self.add(lambda: done.put(None))
            if not self._ended:  # otherwise the thread may have exited first
                try:
                    done.get(timeout=None if timeout is None else max(1, min(timeout, _WAIT_MAX)))
                except Empty:
                    log.warning("closing did not wait for a callback that is still running")

    def end(self) -> None:
        self._ended = True
        self._waiting.put(None)
