"""Calling the token function of a blocking client."""

import asyncio
from collections.abc import Callable

from pulsemq._tasks import shared

# Once this many calls are running, a new one starts only every _PROBE_SECONDS.
_CALLS_FREE = 8
_PROBE_SECONDS = 15
_CALLS_MAX = 256


class BlockingToken:
    """Runs each call on a thread, and limits the threads that a hanging function keeps.

    A thread can't be canceled. Waiting for a single call is not enough, because that call may
    never return, even after the token's issuer has recovered.
    """

    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function
        self._running: list[asyncio.Task[object]] = []
        self._next_probe = 0.0

    async def __call__(self) -> str:
        running = self._running = [call for call in self._running if not call.done()]
        if len(running) >= _CALLS_MAX:
            raise TimeoutError(f"{len(running)} calls have not returned; add a timeout to it")
        now = asyncio.get_running_loop().time()
        if len(running) < _CALLS_FREE or now >= self._next_probe:
            self._next_probe = now + _PROBE_SECONDS
            running.append(shared(asyncio.to_thread(self._function)))
        return str(await asyncio.shield(running[-1]))
