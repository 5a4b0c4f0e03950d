/** OpenTelemetry tracing: connect(..., { interceptors: [tracing()] }). */

import * as otel from '@opentelemetry/api';

import type { Interceptor } from './options.js';
import type { ConsumerRecord, Header, Result } from './records/record.js';
import { isError } from './thrown.js';

/** Returns the trace context that a message was sent in, to use as a parent for your spans. */
export function contextOf(record: ConsumerRecord): otel.Context {
  return otel.propagation.extract(otel.ROOT_CONTEXT, record, {
    keys: () => record.headers.map(([name]) => name),
    get: (_, key) => record.headers.findLast(([name]) => name === key)?.[1]?.toString(),
  });
}

/**
 * Returns an interceptor that records a span for each message sent, received or handled. The
 * global propagator writes the headers.
 */
export function tracing(provider = otel.trace.getTracerProvider()): Interceptor {
  const tracer = provider.getTracer('pulsemq');
  const start = (
    operation: string,
    topic: string,
    kind: otel.SpanKind,
    parent: otel.Context,
  ): otel.Span => {
    const attributes = {
      'messaging.system': 'pulsemq',
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': topic,
    };
    return tracer.startSpan(`${operation} ${topic}`, { kind, attributes }, parent);
  };
  return {
    onSend(topic, headers) {
      const parent = otel.context.active();
      const span = start('send', topic, otel.SpanKind.PRODUCER, parent);
      otel.propagation.inject(otel.trace.setSpan(parent, span), headers, { set: setHeader });
      return (result) => {
        if (isError(result)) {
          span.setAttribute('error.type', result.code);
          span.setStatus({ code: otel.SpanStatusCode.ERROR, message: result.message });
        } else if (!result.scheduled) setPlace(span, result);
        span.end();
      };
    },
    onReceive(record, group) {
      const span = start('receive', record.topic, otel.SpanKind.CONSUMER, contextOf(record));
      setPlace(span, record);
      if (group) span.setAttribute('messaging.consumer.group.name', group);
      span.end();
    },
    async onProcess(record, group, next) {
      const parent = contextOf(record);
      const span = start('process', record.topic, otel.SpanKind.CONSUMER, parent);
      setPlace(span, record);
      span.setAttribute('messaging.consumer.group.name', group);
      try {
        await otel.context.with(otel.trace.setSpan(parent, span), next);
      } catch (e) {
        span.setAttribute('error.type', isError(e) ? e.name : '_OTHER');
        span.setStatus({ code: otel.SpanStatusCode.ERROR });
        throw e;
      } finally {
        span.end();
      }
    },
  };
}

/** Replaces, since a record that is sent on has the headers of its first sender. */
function setHeader(headers: Header[], key: string, value: string): void {
  headers.splice(0, headers.length, ...headers.filter(([name]) => name !== key), [key, value]);
}

function setPlace(span: otel.Span, { partition, offset }: Result | ConsumerRecord): void {
  span.setAttribute('messaging.destination.partition.id', String(partition));
  if (offset !== null) span.setAttribute('messaging.pulsemq.offset', Number(offset));
}
