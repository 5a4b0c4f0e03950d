"""An event loop on a thread of its own, for programs that have none."""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor

from pulsemq import _threads
from pulsemq._tasks import shared
from pulsemq.errors import Closed


class _ThreadPerCall(ThreadPoolExecutor):
    """Runs name lookups and callbacks. A real pool stops working when the main thread returns."""

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()

        def run() -> None:
            try:
                future.set_result(fn(*args, **kwargs))
            except BaseException as e:
                future.set_exception(e)

        _threads.start("pulsemq-call", run)
        return future


class Loop:
    """Runs calls from other threads.

    A signal handler can interrupt a call and make another one. The lock is therefore reentrant,
    and results come back through a Mailbox, which has no lock that a caller could be holding.
    """

    def __init__(self) -> None:
        self._loop = _threads.new_event_loop()
        self._loop.set_default_executor(_ThreadPerCall())
        self._process, self._lock, self._stop = os.getpid(), threading.RLock(), asyncio.Event()
        self.ended = False
        self.callbacks = _threads.Callbacks()
        self._thread = 0
        self._on_exit: Callable[[None], object] = lambda _: None
        _threads.start("pulsemq", self._run)

    def _run(self) -> None:
        self._thread = _threads.identity()
        try:
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:  # cancels what is left
                runner.run(self._stop.wait())
        finally:
            self._thread = 0  # a new thread may get the same ID
            self._on_exit(None)

    def wait[T](self, begin: Callable[[], Awaitable[T]]) -> T:
        """Call a function on the loop, and wait for what it has begun."""
        started: list[asyncio.Task[T]] = []

        async def work() -> T:
            return await begin()

        def start() -> None:
            started.append(shared(work()))
            started[0].add_done_callback(finished.put)

        if os.getpid() != self._process:
            raise Closed("a client cannot be used after a fork; create one in the child process")
        if _threads.identity() == self._thread:
            raise RuntimeError("a callback on the client's thread cannot make blocking calls")
        finished: _threads.Mailbox[asyncio.Task[T] | None] = _threads.Mailbox()
        with self._lock:
            if not self.post(start):
                finished.put(None)
        try:
            task = finished.get()
        except BaseException:  # such as KeyboardInterrupt
            self.post(lambda: started[0].cancel())
            raise
        if task is None or task.cancelled():
            raise Closed("the client is closed")
        return task.result()

    def call[T](self, function: Callable[[], T]) -> T:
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

    def end(self, timeout: float = 30.0) -> None:
        with self._lock:
            if self.ended:
                return
            self.ended = True
            exited: _threads.Mailbox[None] = _threads.Mailbox()
            self._on_exit = exited.put
            self._loop.call_soon_threadsafe(self._stop.set)
        exited.get()
        self.callbacks.wait(timeout)
        self.callbacks.end()
