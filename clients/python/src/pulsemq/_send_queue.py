"""Deciding when a producer's partitions send: "Linger" in docs/protocol/behaviour.md."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable
from time import monotonic
from typing import TYPE_CHECKING

from pulsemq._connection import Connection

if TYPE_CHECKING:
    from pulsemq._sender import Sender

# Batches linger once this many partitions are sending. With fewer, a stalled partition would delay
# the others. With no limit, keyed messages would be sent almost one at a time.
_SLOTS = 4

# The default linger grows with the sending partitions and pending messages. These are seconds.
_LINGER_PER_PARTITION = 0.000125
_LINGER_PER_MESSAGE = 0.000004
_DEFAULT_MIN, _DEFAULT_MAX = 0.001, 0.025

# A request costs as much CPU time as dozens of messages, and shares a thread with the application.
# One iteration of the event loop therefore ends only a few lingers, and the other batches keep
# filling. An idle loop gets through all of them at once, and a busy one this many a second.
_BUSY_BATCHES_PER_SECOND = 2000


class SendQueue:
    """Lets partitions send, oldest batch first, and combines their requests into one write."""

    def __init__(self, linger: float | None, held_bytes: Callable[[], int]) -> None:
        self._linger, self._held_bytes = linger, held_bytes
        # The average in the latest request. Counting messages would slow down every send.
        self.message_bytes = 1.0
        self.lingering: OrderedDict[Sender, float] = OrderedDict()  # to when its batch was opened
        self.busy: set[Sender] = set()  # those with a request in flight
        self.unflushed: set[Connection] = set()
        self.behind = False  # batches are waiting although their linger has ended
        self._shared_until = 0.0
        self._woken: dict[Sender, None] = {}
        self._scheduled_at: float | None = None
        self._timer: asyncio.TimerHandle | None = None

    def add(self, sender: Sender, opened: float) -> None:
        """Start the linger of a partition's open batch."""
        self.lingering[sender] = opened
        if len(self.busy) < _SLOTS or not self._timer:
            self._dispatch_soon()

    def wake(self, sender: Sender) -> None:
        """Let a partition send the batches that are not lingering."""
        self._woken[sender] = None
        self._dispatch_soon()

    def release(self, sender: Sender) -> None:
        """Record that a partition no longer has a request in flight."""
        self.busy.discard(sender)
        if self.lingering and len(self.busy) < _SLOTS:
            self._dispatch_soon()

    def share_cpu(self) -> None:
        """Count the loop as busy for a while, because another thread is preparing messages."""
        self._shared_until = monotonic() + _DEFAULT_MAX

    def _dispatch_soon(self) -> None:
        if self._scheduled_at is None:
            self._scheduled_at = monotonic()
            asyncio.get_running_loop().call_soon(self._dispatch, self._scheduled_at)

    def _dispatch(self, since: float) -> None:
        self._scheduled_at, now, lingering = None, monotonic(), self.lingering
        woken, self._woken = self._woken, {}
        for sender in woken:
            sender.advance()
        for _ in range(max(_SLOTS, int((now - since) * _BUSY_BATCHES_PER_SECOND))):
            if not lingering or self._first_due() > now:
                break
            lingering.popitem(last=False)[0].advance()
        while lingering and len(self.busy) < _SLOTS:
            idle = next((sender for sender in lingering if sender not in self.busy), None)
            if idle is None:
                break
            del lingering[idle]
            idle.advance()
        self.flush()
        self._schedule(now)

    def flush(self) -> None:
        while self.unflushed:
            self.unflushed.pop().flush()

    def _first_due(self) -> float:
        linger = self._linger
        if linger is None:
            messages = self._held_bytes() / self.message_bytes
            linger = min(_LINGER_PER_PARTITION * len(self.busy), _LINGER_PER_MESSAGE * messages)
            linger = min(max(linger, _DEFAULT_MIN), _DEFAULT_MAX)
        return next(iter(self.lingering.values())) + linger

    def _schedule(self, now: float) -> None:
        self.behind = bool(self.lingering) and self._first_due() <= now
        if self.behind and now >= self._shared_until:
            self._dispatch_soon()
        elif self.lingering and not self._timer:
            due = now + _SLOTS / _BUSY_BATCHES_PER_SECOND if self.behind else self._first_due()
            self._timer = asyncio.get_running_loop().call_later(due - now, self._expire, due)
        elif self._timer and not self.lingering:
            self._timer.cancel()
            self._timer = None

    def _expire(self, due: float) -> None:
        self._timer = None
        if self._scheduled_at is None:
            self._dispatch(due)
