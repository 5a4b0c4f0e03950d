package io.pulsemq.otel;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.context.propagation.TextMapGetter;
import io.opentelemetry.context.propagation.TextMapPropagator;
import io.pulsemq.Interceptor;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * An interceptor that records OpenTelemetry spans and metrics using the messaging semantic
 * conventions. It propagates the trace context in message headers.
 */
public final class OpenTelemetryInterceptor implements Interceptor {
  private static final TextMapGetter<ConsumerRecord> HEADERS =
      new TextMapGetter<>() {
        @Override
        @SuppressWarnings("deprecation") // Older releases of the API require it.
        public Iterable<String> keys(ConsumerRecord record) {
          return record.headers().stream().map(RecordHeader::name).toList();
        }

        @Override
        public @Nullable String get(@Nullable ConsumerRecord record, String name) {
          return record == null ? null : record.header(name).orElse(null);
        }
      };

  private final Tracer tracer;
  private final TextMapPropagator propagator;
  private final LongCounter sent;
  private final LongCounter consumed;
  private final DoubleHistogram sendSeconds;
  private final DoubleHistogram processSeconds;

  /** Creates an interceptor that uses the given instance's tracer, meter and propagators. */
  public OpenTelemetryInterceptor(OpenTelemetry telemetry) {
    tracer = telemetry.getTracer("io.pulsemq");
    propagator = telemetry.getPropagators().getTextMapPropagator();
    Meter meter = telemetry.getMeter("io.pulsemq");
    sent = meter.counterBuilder("messaging.client.sent.messages").build();
    consumed = meter.counterBuilder("messaging.client.consumed.messages").build();
    sendSeconds =
        meter.histogramBuilder("messaging.client.operation.duration").setUnit("s").build();
    processSeconds = meter.histogramBuilder("messaging.process.duration").setUnit("s").build();
  }

  /**
   * Returns the trace context that a message was sent in. Use it as the parent of your own spans
   * when you poll directly.
   */
  public Context contextOf(ConsumerRecord record) {
    return propagator.extract(Context.current(), record, HEADERS);
  }

  @Override
  public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
    Attributes attributes = attributes("send", record.topic(), null);
    Span span =
        tracer
            .spanBuilder("send " + record.topic())
            .setSpanKind(SpanKind.PRODUCER)
            .setAllAttributes(attributes)
            .startSpan();
    long began = System.nanoTime();
    result.whenComplete(
        (stored, error) -> sent.add(1, end(span, attributes, error, sendSeconds, began)));
    var carrier = new AtomicReference<>(record);
    propagator.inject(
        Context.current().with(span),
        carrier,
        (into, name, value) -> into.set(into.get().withoutHeader(name).withHeader(name, value)));
    return carrier.get();
  }

  @Override
  public void onReceive(ConsumerRecord record, @Nullable String group) {
    consumed.add(1, attributes("receive", record.topic(), group));
  }

  @Override
  public void onProcess(ConsumerRecord record, String group, Step next) throws Exception {
    Attributes attributes = attributes("process", record.topic(), group);
    Context parent = contextOf(record);
    Span span =
        tracer
            .spanBuilder("process " + record.topic())
            .setSpanKind(SpanKind.CONSUMER)
            .setParent(parent)
            .setAllAttributes(attributes)
            .setAttribute(
                "messaging.destination.partition.id", Integer.toString(record.partition().number()))
            .startSpan();
    long began = System.nanoTime();
    Scope scope = parent.with(span).makeCurrent();
    try (scope) {
      next.run();
    } catch (Exception | Error e) {
      end(span, attributes, e, processSeconds, began);
      throw e;
    }
    end(span, attributes, null, processSeconds, began);
  }

  private static Attributes end(
      Span span,
      Attributes attributes,
      @Nullable Throwable error,
      DoubleHistogram seconds,
      long began) {
    Attributes outcome = attributes;
    if (error != null) {
      outcome = attributes.toBuilder().put("error.type", error.getClass().getName()).build();
      span.setStatus(StatusCode.ERROR).setAllAttributes(outcome);
    }
    span.end();
    seconds.record((System.nanoTime() - began) / 1e9, outcome);
    return outcome;
  }

  private static Attributes attributes(String operation, String topic, @Nullable String group) {
    return Attributes.builder()
        .put("messaging.system", "pulsemq")
        .put("messaging.operation.name", operation)
        .put("messaging.operation.type", operation)
        .put("messaging.destination.name", topic)
        .put("messaging.consumer.group.name", group)
        .build();
  }
}
