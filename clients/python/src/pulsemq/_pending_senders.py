"""A producer's delivery timeout."""

import asyncio
from time import monotonic

from pulsemq._sender import Sender

# Each check visits every pending partition, so checks are at least this many seconds apart.
_CHECK_INTERVAL_MIN = 0.01


class PendingSenders:
    """The partitions that have batches. They share one timer, and an idle producer has none."""

    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self.senders: dict[Sender, None] = {}
        self._timer: asyncio.TimerHandle | None = None

    def add(self, sender: Sender) -> None:
        self.senders[sender] = None
        if not self._timer:
            self._timer = asyncio.get_running_loop().call_later(self._timeout, self._expire)

    def remove(self, sender: Sender) -> None:
        self.senders.pop(sender, None)
        if self._timer and not self.senders:
            self._timer.cancel()
            self._timer = None

    def _expire(self) -> None:
        self._timer, opened_by = None, monotonic() - self._timeout
        oldest = min(sender.expire(opened_by) for sender in list(self.senders))
        if self.senders:
            wait = max(oldest - opened_by, _CHECK_INTERVAL_MIN)
            self._timer = asyncio.get_running_loop().call_later(wait, self._expire)
