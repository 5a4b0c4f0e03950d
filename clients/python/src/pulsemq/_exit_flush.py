"""Flushing an asyncio client that the application has not closed."""

import asyncio
import atexit
from collections.abc import Callable
from time import monotonic

from pulsemq._cluster import Cluster
from pulsemq._tasks import spawn, within
from pulsemq._unreported import raise_together
from pulsemq.errors import SendsFailed
from pulsemq.producer import Producer

_TIMEOUT = 30.0  # seconds, as for a close

# The canceled tasks end one after another, so senders are restarted at this interval, in seconds.
_RESTART_INTERVAL = 0.02


class ExitFlush:
    """A task that flushes when it is canceled, which asyncio.run does before it ends its loop.

    asyncio.run waits for the task, and logs its exception.
    """

    def __init__(self, cluster: Cluster, producers: Callable[[], list[Producer]]) -> None:
        self._cluster, self._producers = cluster, producers
        self._task = spawn(self._run())
        _waiting.add(self)
        self._task.add_done_callback(lambda _: _waiting.discard(self))

    def cancel(self) -> None:
        """End the task without a flush, because the client has been closed."""
        _waiting.discard(self)
        self._task.cancel()

    async def _run(self) -> None:
        try:
            await asyncio.Future()
        except asyncio.CancelledError:
            if self in _waiting:
                await self._flush()
            raise

    async def _flush(self) -> None:
        deadline = monotonic() + _TIMEOUT
        try:
            while monotonic() < deadline and (pending := [p for p in self._producers() if p._held]):
                for producer in pending:
                    for sender in producer._pending.senders:
                        sender.restart()
                await within(_RESTART_INTERVAL, pending[0]._drain())
        finally:
            for producer in self._producers():
                producer._turn_ends = 0.0  # its next send then checks which event loop is running
                producer._fail_all("the client stopped")
        if failed := self._cluster.unreported.peek():  # a later close must still fail
            raise failed

    def at_exit(self) -> None:
        """Flush if the application has stopped the event loop without canceling its tasks."""
        loop = self._task.get_loop()
        if self._cluster.inherited or loop.is_running():  # a blocking client flushes itself
            return
        held = sum(producer._unacknowledged() for producer in self._producers())
        if held and not loop.is_closed():
            loop.run_until_complete(self._flush())
        elif held:
            raise SendsFailed(held, RuntimeError("the event loop was closed before the client"))
        elif failed := self._cluster.unreported.peek():
            raise failed


_waiting: set[ExitFlush] = set()


@atexit.register
def _flush_stopped_loops() -> None:
    failures = []
    for flush in list(_waiting):
        try:
            flush.at_exit()
        except SendsFailed as e:
            failures.append(e)
    raise_together(failures)
