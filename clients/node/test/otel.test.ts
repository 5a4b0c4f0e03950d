import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { connect, type ConsumerRecord, PulseError } from 'pulsemq';
import { contextOf, tracing } from 'pulsemq/otel';

import { startBroker } from './broker.js';

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();

void test('one trace goes from the application through send to receive', async (t) => {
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

void test('sends, requests and transactions continue the trace of their job', async (t) => {
  const broker = await startBroker();
  t.after(broker.stop);
  const options = { interceptors: [tracing()], onError: () => undefined };
  await using client = await connect(broker.address, options);
  for (const topic of ['jobs', 'requests', 'replies', 'results'])
    await client.admin.createTopic(topic, { partitions: 1 });
  const traceOf = (record: ConsumerRecord): string =>
    trace.getSpanContext(contextOf(record))?.traceId ?? assert.fail('no trace');
  const [producer, requester] = [client.producer(), await client.requester('replies')];
  await Promise.all(['a', 'b'].map((value) => producer.send('jobs', value)));
  const responder = client.queueConsumer('responders', 'requests');
  const worker = client.queueConsumer('workers', 'jobs', { concurrency: 2 });
  const running = [
    responder.handle(producer.responder((request) => request.value, 'replies')),
    worker.handle(async (job) => {
      const wanted = traceOf(job.record);
      await requester.request('requests', wanted);
      await producer.send('results', wanted);
      await client.transact((tx) => tx.send('results', wanted));
      await job.ack();
      throw new RangeError('too late');
    }),
  ];
  for (const [topic, count] of [
    ['replies', 2],
    ['results', 4],
  ] as const) {
    let seen = 0;
    for await (const record of await client.consumer(topic)) {
      assert.equal(traceOf(record), String(record.value));
      if (++seen === count) break;
    }
  }
  await Promise.all([worker.close(), responder.close(), ...running]);
  const spans = exporter.getFinishedSpans().filter(({ name }) => name === 'process jobs');
  assert.deepEqual(
    spans.map((span) => span.attributes['error.type']),
    ['RangeError', 'RangeError'],
  );
});
