"""Retrying in the background: "Resuming after a fault" in docs/protocol/behaviour.md."""

import asyncio
from time import monotonic

from pulsemq._backoff import Backoff
from pulsemq._cluster import Cluster, Place
from pulsemq._tasks import log
from pulsemq.errors import Code, Error, Unreachable

# After a warning, a topic's other partitions don't log the same cause for this many seconds.
_QUIET_SECONDS = 60


class Recovery:
    """Paces the retries of a partition or member, and logs each cause once."""

    def __init__(
        self, cluster: Cluster, subject: Place | str, backoff: Backoff | None = None
    ) -> None:
        self._cluster, self._subject = cluster, subject
        self._backoff = backoff or Backoff()
        self._resume_backoff = Backoff(2.0, 10.0)
        self._cause: tuple[str, int | None] | None = None  # the last one that called for a warning
        self._warned = False
        self._stopped_by: int | None = None  # the code that has been reported

    def _name(self) -> str:
        s = self._subject
        return s if isinstance(s, str) else f"topic {s.topic!r} partition {s.number}"

    @property
    def stopped(self) -> bool:
        return self._stopped_by is not None

    def warn(self, e: Error) -> None:
        scope = self._subject if isinstance(self._subject, str) else self._subject.topic
        cause, now = (scope, e.code), monotonic()
        if cause != self._cause and now >= self._cluster.quiet_until.get(cause, 0):
            self._cluster.quiet_until[cause], self._warned = now + _QUIET_SECONDS, True
            log.warning("%s; retrying %s", e, self._name())
        self._cause = cause

    def stop(self, e: Error) -> bool:
        """Log an error that is not retriable, and return whether it is new to the application."""
        self.warn(e)
        new, self._stopped_by = e.code != self._stopped_by, e.code
        return new

    async def wait(self, e: Exception) -> None:
        """Wait for the usual backoff. Log an error that persists, or that may need an operator."""
        if isinstance(e, Error) and (
            self._backoff.longest or isinstance(e, Unreachable) or e.code == Code.STORAGE_ERROR
        ):
            self.warn(e)
        await self._backoff.wait(e)

    async def wait_to_resume(self) -> None:
        """Wait for the longer backoff of a stopped partition."""
        await asyncio.sleep(self._resume_backoff.next())

    def succeeded(self) -> None:
        self._backoff.reset()
        if self._cause:
            if self._warned:
                log.info("resumed %s", self._name())
                self._cluster.quiet_until.pop(self._cause, None)
            self._cause, self._stopped_by, self._warned = None, None, False
            self._resume_backoff.reset()
