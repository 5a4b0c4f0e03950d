import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { connect, PulseError } from 'pulsemq';
import { tracing } from 'pulsemq/otel';

import { startBroker } from './broker.js';

void test('one trace goes from the application through send to receive', async (t) => {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  const broker = await startBroker();
  t.after(broker.stop);
  await using client = await connect(broker.address, { interceptors: [tracing()] });
  await client.admin.createTopic('t', { partitions: 1 });
  const request = await trace.getTracer('shop').startActiveSpan('request', async (span) => {
    await client.producer().send('t', 'v', { headers: { traceparent: 'old' } });
    return span.spanContext();
  });
  const [record] = await client.groupConsumer('g', 't').poll();
  tracing().onSend?.('t', [])?.(new PulseError('CLOSED', 'too late'));

  const [sent, received, failed] = exporter.getFinishedSpans();
  assert.ok(record && sent && received && failed);
  const { spanId } = sent.spanContext();
  assert.equal(record.headers.join(), `traceparent,00-${request.traceId}-${spanId}-01`);
  assert.deepEqual(
    [sent, received].map((span) => [span.name, span.kind, span.parentSpanContext?.spanId]),
    [
      ['send t', SpanKind.PRODUCER, request.spanId],
      ['receive t', SpanKind.CONSUMER, spanId],
    ],
  );
  assert.equal(sent.attributes['messaging.pulsemq.offset'], 0);
  assert.deepEqual(received.attributes, {
    'messaging.system': 'pulsemq',
    'messaging.operation.name': 'receive',
    'messaging.operation.type': 'receive',
    'messaging.destination.name': 't',
    'messaging.destination.partition.id': '0',
    'messaging.pulsemq.offset': 0,
    'messaging.consumer.group.name': 'g',
  });
  assert.equal(failed.status.code, SpanStatusCode.ERROR);
  assert.equal(failed.attributes['error.type'], 'CLOSED');
});
