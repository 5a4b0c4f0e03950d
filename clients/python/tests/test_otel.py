from __future__ import annotations

from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import pulsemq
from pulsemq.otel import Tracing
from pulsemq.testing import Broker


async def test_trace_follows_the_record(shared_broker: Broker, topic: str) -> None:
    provider, spans = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    tracing = [Tracing(provider)]
    async with await pulsemq.connect(shared_broker.address, interceptors=tracing) as client:
        with provider.get_tracer("shop").start_as_current_span("order") as order:
            await client.producer().send(topic, "two chairs")
        record = await anext(client.group_consumer(topic, topic))
    assert [name for name, _ in record.headers] == ["traceparent"]
    traces = {span.name: span.context.trace_id for span in spans.get_finished_spans()}
    names = ["order", f"send {topic}", f"receive {topic}"]
    assert traces == dict.fromkeys(names, order.get_span_context().trace_id)
