"""OpenTelemetry tracing: connect(..., interceptors=[Tracing()]). Requires the otel extra."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from opentelemetry import propagate, trace
from opentelemetry.context import Context, attach, detach

from pulsemq.interceptor import Interceptor
from pulsemq.record import Header, Record, Result

_LINKS_MAX = 128


def context_of(record: Record) -> Context:
    """Return the trace context that a message was sent in, to use as a parent for your spans."""
    return propagate.extract({k: v.decode(errors="replace") for k, v in record.headers if v})


class Tracing(Interceptor):
    """Records a span for each message sent, received or handled, and propagates the trace."""

    def __init__(self, provider: trace.TracerProvider | None = None) -> None:
        self._tracer = trace.get_tracer("pulsemq", tracer_provider=provider)

    def on_send(self, topic: str, headers: list[Header]) -> Callable[[Result | Exception], None]:
        span = self._start("send", topic, trace.SpanKind.PRODUCER)
        carrier: dict[str, str] = {}
        propagate.inject(carrier, trace.set_span_in_context(span))
        headers.extend((name, value.encode()) for name, value in carrier.items())

        def end(result: Result | Exception) -> None:
            if isinstance(result, Exception):
                span.set_attribute("error.type", type(result).__name__)
                span.set_status(trace.StatusCode.ERROR, str(result))
            else:
                span.set_attribute("messaging.destination.partition.id", str(result.partition))
            span.end()

        return end

    def on_receive(self, record: Record, group: str | None) -> None:
        span = self._start("receive", record.topic, trace.SpanKind.CONSUMER, context_of(record))
        span.set_attribute("messaging.destination.partition.id", str(record.partition))
        if group:
            span.set_attribute("messaging.consumer.group.name", group)
        span.end()

    @contextmanager
    def on_process(self, records: Sequence[Record], group: str) -> Iterator[None]:
        # A span has one parent, so a batch starts a new trace that links to its jobs.
        parent = context_of(records[0]) if len(records) == 1 else Context()
        span = self._start("process", records[0].topic, trace.SpanKind.CONSUMER, parent)
        span.set_attribute("messaging.consumer.group.name", group)
        if len(records) == 1:
            span.set_attribute("messaging.destination.partition.id", str(records[0].partition))
        else:
            span.set_attribute("messaging.batch.message_count", len(records))
            for record in records[:_LINKS_MAX]:
                span.add_link(trace.get_current_span(context_of(record)).get_span_context())
        token = attach(trace.set_span_in_context(span, parent))
        try:
            yield
        except Exception as e:
            span.set_attribute("error.type", type(e).__name__)
            span.set_status(trace.StatusCode.ERROR)
            raise
        finally:
            detach(token)
            span.end()

    def _start(
        self, operation: str, topic: str, kind: trace.SpanKind, parent: Context | None = None
    ) -> trace.Span:
        attributes = {
            "messaging.system": "pulsemq",
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            "messaging.destination.name": topic,
        }
        return self._tracer.start_span(f"{operation} {topic}", parent, kind, attributes)
