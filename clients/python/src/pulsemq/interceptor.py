"""Hooks for tracing and metrics."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from pulsemq._tasks import log
from pulsemq.record import Header, Record, Result


class Interceptor:
    """Sees the records of a client, on the task that sends or receives. Override what is needed."""

    def on_send(
        self, topic: str, headers: list[Header]
    ) -> Callable[[Result | Exception], None] | None:
        """May add headers, such as traceparent, and return a function that gets the result."""
        return None

    def on_receive(self, record: Record, group: str | None) -> None:
        """Sees a record just before the application does."""


def notify_received(interceptors: Sequence[Interceptor], record: Record, group: str | None) -> None:
    for interceptor in interceptors:
        try:
            interceptor.on_receive(record, group)
        except Exception:  # the record counts as returned: it must reach the application
            log.exception("an interceptor has failed")
