"""Hooks for tracing and metrics."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext

from pulsemq._tasks import log
from pulsemq.record import Header, Record, Result


class Interceptor:
    """Observes a client's messages. Override the methods you need.

    The methods run on the task that sends or receives the message.
    """

    def on_send(
        self, topic: str, headers: list[Header]
    ) -> Callable[[Result | Exception], None] | None:
        """Observe a message before it is sent.

        This method may add headers, such as traceparent, and return a callback for the result.
        """
        return None

    def on_receive(self, record: Record, group: str | None) -> None:
        """Observe a message just before the application receives it."""

    def on_process(self, records: Sequence[Record], group: str) -> AbstractContextManager[object]:
        """Return a context manager that surrounds the handler of a job or a batch of jobs.

        It runs on the handler's task or thread. If it raises an exception, the jobs fail.
        """
        return nullcontext()


def notify_received(interceptors: Sequence[Interceptor], record: Record, group: str | None) -> None:
    for interceptor in interceptors:
        try:
            interceptor.on_receive(record, group)
        except Exception:  # the record counts as returned: it must reach the application
            log.exception("an interceptor raised an exception")
