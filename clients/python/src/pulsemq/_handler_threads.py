"""The threads that run a blocking group handler."""

import asyncio
import contextvars
import inspect
from _queue import SimpleQueue  # gevent replaces the one in the queue module
from collections.abc import Callable
from functools import partial
from typing import Any

from pulsemq import _threads
from pulsemq._arguments import reject_generator, require_finished
from pulsemq._loop import Loop


class HandlerFailed(Exception):
    """Carries a handler's exception through the event loop, which SystemExit would stop."""

    def __init__(self, error: BaseException) -> None:
        super().__init__(repr(error))
        self.error = self.__cause__ = error


class HandlerThreads:
    """Daemon threads, so that a handler that outlasts a close doesn't keep the process alive."""

    def __init__(self, loop: Loop, handler: Callable[[Any], object]) -> None:
        if inspect.iscoroutinefunction(handler):
            raise TypeError("the handler is async; use the asyncio client, pulsemq.connect")
        reject_generator(handler)
        self._loop, self._handler = loop, handler
        self._calls: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._started = self._running = 0

    async def call(self, argument: object) -> None:
        """Call the handler on an idle thread, or on a new one."""
        if self._running == self._started:
            _threads.start("pulsemq-handler", self._work)
            self._started += 1
        done: asyncio.Future[BaseException | None] = asyncio.get_running_loop().create_future()
        self._calls.put(partial(contextvars.copy_context().run, self._run, argument, done))
        self._running += 1
        try:
            if (error := await done) is not None:
                raise HandlerFailed(error)
        finally:
            self._running -= 1

    def _work(self) -> None:
        while call := self._calls.get():
            call()

    def _run(self, argument: object, done: asyncio.Future[BaseException | None]) -> None:
        error: BaseException | None = None
        try:
            if (result := self._handler(argument)) is not None:
                require_finished(result)
        except BaseException as e:
            error = e
        self._loop.post(lambda: None if done.cancelled() else done.set_result(error))

    def end(self) -> None:
        """Let each thread exit after its current call."""
        for _ in range(self._started):
            self._calls.put(None)
