"""An event loop on a thread of its own, for programs that have none."""

from __future__ import annotations

import asyncio
import functools
import os
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from queue import SimpleQueue
from typing import ParamSpec, TypeVar

from pulsemq._tasks import log, shared
from pulsemq.errors import Closed

T = TypeVar("T")
P = ParamSpec("P")


class _ThreadPerCall(ThreadPoolExecutor):
    """Runs name lookups and callbacks. A real pool stops working when the main thread returns."""

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()

        def run() -> None:
            try:
                future.set_result(fn(*args, **kwargs))
            except BaseException as e:
                future.set_exception(e)

        threading.Thread(target=run, name="pulsemq-call", daemon=True).start()
        return future


def _warn_about_gevent() -> None:
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading"):
        log.warning(
            "gevent has patched the threading module, so every greenlet will see this client's "
            "event loop; Django's ORM and a second client will fail. To use those, run real "
            "threads or processes, such as gunicorn's gthread workers"
        )


class Loop:
    """Runs calls from other threads.

    A signal handler can interrupt a call and make another one. The lock is therefore reentrant,
    and results come back through a SimpleQueue, which has no lock that a caller could be holding.
    """

    def __init__(self) -> None:
        _warn_about_gevent()
        self._loop = asyncio.new_event_loop()
        self._loop.set_default_executor(_ThreadPerCall())
        self._process, self._lock, self._stop = os.getpid(), threading.RLock(), asyncio.Event()
        self.ended = False
        self._thread = threading.Thread(target=self._run, name="pulsemq", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:  # cancels what is left
            runner.run(self._stop.wait())

    def wait(self, begin: Callable[[], Awaitable[T]]) -> T:
        """Call a function on the loop, and wait for what it has begun."""
        started: list[asyncio.Task[T]] = []
        finished: SimpleQueue[asyncio.Task[T]] = SimpleQueue()

        async def work() -> T:
            return await begin()

        def start() -> None:
            started.append(shared(work()))
            started[0].add_done_callback(finished.put)

        if os.getpid() != self._process:
            raise Closed("a client cannot be used after a fork; create one in the child process")
        if threading.current_thread() is self._thread:
            raise RuntimeError("a callback on the client's thread cannot make blocking calls")
        with self._lock:
            if not self.post(start):
                raise Closed("the client is closed")
        try:
            task = finished.get()
        except BaseException:  # such as KeyboardInterrupt
            self.post(lambda: started[0].cancel())
            raise
        if task.cancelled():
            raise Closed("the client is closed")
        return task.result()

    def call(self, function: Callable[[], T]) -> T:
        """Call a plain function on the loop."""
        return self.wait(lambda: asyncio.sleep(0, function()))

    def post(self, function: Callable[[], object]) -> bool:
        """Call a plain function on the loop without waiting. Return False if the loop has ended."""
        if self.ended:
            return False
        try:
            self._loop.call_soon_threadsafe(function)
        except RuntimeError:  # a signal handler or another thread has just ended it
            return False
        return True

    def blocking(self, function: Callable[P, Awaitable[T]]) -> Callable[P, T]:
        """Make a function that waits, with the same signature and documentation."""

        @functools.wraps(function)
        def wait(*arguments: P.args, **keywords: P.kwargs) -> T:
            return self.wait(lambda: function(*arguments, **keywords))

        return wait

    def end(self) -> None:
        with self._lock:
            self.post(self._stop.set)
            self.ended = True
        self._thread.join()
