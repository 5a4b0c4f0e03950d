"""An event loop on a thread of its own, for programs that have none."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import os
import threading
from collections.abc import Awaitable, Callable
from typing import ParamSpec, TypeVar

from pulsemq.errors import Closed

T = TypeVar("T")
P = ParamSpec("P")


class Loop:
    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._process, self._lock, self._stop = os.getpid(), threading.Lock(), asyncio.Event()
        self.ended = False
        self._thread = threading.Thread(target=self._run, name="pulsemq", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:  # cancels what is left
            runner.run(self._stop.wait())

    def wait(self, begin: Callable[[], Awaitable[T]]) -> T:
        """Call a function on the loop, and wait for what it has begun."""

        async def work() -> T:
            return await begin()

        if os.getpid() != self._process:
            raise Closed("a client cannot be used after a fork; create one in the child process")
        if threading.current_thread() is self._thread:
            raise RuntimeError("a callback on the client's thread cannot make blocking calls")
        with self._lock:
            if self.ended:
                raise Closed("the client is closed")
            outcome = asyncio.run_coroutine_threadsafe(work(), self._loop)
        try:
            return outcome.result()
        except concurrent.futures.CancelledError:
            raise Closed("the client is closed") from None
        finally:
            outcome.cancel()  # when the program is interrupted while it waits

    def call(self, function: Callable[[], T]) -> T:
        """Call a plain function on the loop."""
        return self.wait(lambda: asyncio.sleep(0, function()))

    def post(self, function: Callable[[], object]) -> None:
        """The same without waiting; nothing happens once the loop has ended."""
        if not self.ended:
            self._loop.call_soon_threadsafe(function)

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
