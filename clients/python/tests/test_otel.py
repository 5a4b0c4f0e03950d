import asyncio

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import get_current_span

import pulsemq
import pulsemq.sync
from pulsemq.otel import Tracing, context_of
from pulsemq.testing import Broker
from pulsemq.worker import Worker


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


def sent_in(trace_id: int) -> dict[str, str]:
    return {"traceparent": f"00-{trace_id:032x}-{7:016x}-01"}


def trace_of(record: pulsemq.Record) -> int:
    return get_current_span(context_of(record)).get_span_context().trace_id


async def test_each_handler_runs_in_its_own_trace(shared_broker: Broker, topic: str) -> None:
    tracing, seen = [Tracing(TracerProvider())], asyncio.Queue[int]()
    together = asyncio.Barrier(2)

    async def handle(job: pulsemq.QueueMessage) -> None:
        await together.wait()
        seen.put_nowait(get_current_span().get_span_context().trace_id - trace_of(job.record))

    async with await pulsemq.connect(shared_broker.address, interceptors=tracing) as client:
        await client.producer().send_batch(topic, ["a", "b"])
        async with client.queue_consumer(topic, topic, concurrency=2) as jobs:
            handling = asyncio.create_task(jobs.handle(handle))
            assert [await seen.get(), await seen.get()] == [0, 0]
        await handling


async def test_worker_sends_in_the_trace_of_its_job(
    shared_broker: Broker, client: pulsemq.Client, topic: str
) -> None:
    results = f"{topic}.results"
    await client.admin.create_topic(results, 1)
    await client.producer().send(topic, "traced", headers=sent_in(5))
    await client.producer().send(topic, "untraced")
    tracing = [Tracing(TracerProvider())]
    with pulsemq.sync.connect(shared_broker.address, interceptors=tracing) as blocking:
        producer = blocking.producer()

        def handle(job: pulsemq.sync.QueueMessage) -> None:
            producer.send(results, job.value)
            with blocking.transaction() as tx:
                tx.send(results, job.value)

        with Worker(blocking, topic, topic, handler=handle):
            consumer = client.consumer(results)
            traces = [trace_of(await anext(consumer)) for _ in range(4)]
    assert traces[:2] == [5, 5]
    assert traces[2] == traces[3] != 5


def test_failed_batch_links_to_its_jobs() -> None:
    provider, spans = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    headers = [tuple((k, v.encode()) for k, v in sent_in(n).items()) for n in (1, 2)]
    records = [pulsemq.Record("t", 0, 0, 0, None, None, h) for h in headers]
    with pytest.raises(KeyError), Tracing(provider).on_process(records, "g"):
        raise KeyError
    (span,) = spans.get_finished_spans()
    assert (span.name, span.parent, span.status.is_ok) == ("process t", None, False)
    assert [link.context.trace_id for link in span.links] == [1, 2]
