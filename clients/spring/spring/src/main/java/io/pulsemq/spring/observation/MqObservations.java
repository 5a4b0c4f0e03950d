package io.pulsemq.spring.observation;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.ReceiverContext;
import io.micrometer.observation.transport.SenderContext;
import io.pulsemq.Interceptor;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The {@code mq.template}, {@code mq.client} and {@code mq.listener} observations, which use
 * OpenTelemetry attribute names.
 */
public final class MqObservations {
  private static final Set<String> TRACE_HEADERS = Set.of("traceparent", "b3", "X-B3-TraceId");

  /** Whether the current thread is in a send that the template already observes. */
  private static final ThreadLocal<Boolean> IN_TEMPLATE = ThreadLocal.withInitial(() -> false);

  private MqObservations() {}

  /** Observes a send until its result arrives. Tracers add their headers to the message. */
  public static CompletableFuture<SendResult> send(
      ObservationRegistry registry,
      ProducerRecord record,
      Function<ProducerRecord, CompletableFuture<SendResult>> send) {
    if (registry.isNoop()) {
      return send.apply(record);
    }
    var carrier = new AtomicReference<>(record);
    Observation observation = startSend("mq.template", registry, carrier);
    IN_TEMPLATE.set(true);
    try {
      CompletableFuture<SendResult> sent = send.apply(carrier.get());
      // A callback on the future itself would receive its failure, and keep a flush from throwing.
      CompletableFuture<Void> stopped =
          CompletableFuture.allOf(sent)
              .handle(
                  (done, error) -> {
                    stop(observation, error == null ? null : error.getCause());
                    return null;
                  });
      return sent.thenCombine(stopped, (result, done) -> result);
    } finally {
      IN_TEMPLATE.set(false);
    }
  }

  /**
   * Returns an interceptor that continues the current trace in sends that bypass the template, such
   * as requests and transactions. A message that already has a trace header keeps it.
   */
  public static Interceptor interceptor(Supplier<ObservationRegistry> registry) {
    return new Interceptor() {
      @Override
      public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
        if (IN_TEMPLATE.get()
            || registry.get().isNoop()
            || registry.get().getCurrentObservation() == null
            || record.headers().stream().anyMatch(each -> TRACE_HEADERS.contains(each.name()))) {
          return record;
        }
        var carrier = new AtomicReference<>(record);
        Observation observation = startSend("mq.client", registry.get(), carrier);
        result.whenComplete((stored, error) -> stop(observation, error));
        return carrier.get();
      }
    };
  }

  private static Observation startSend(
      String meter, ObservationRegistry registry, AtomicReference<ProducerRecord> carrier) {
    var context =
        new SenderContext<AtomicReference<ProducerRecord>>(
            (into, name, value) ->
                into.set(into.get().withoutHeader(name).withHeader(name, value)));
    context.setCarrier(carrier);
    Observation observation = Observation.createNotStarted(meter, () -> context, registry);
    return describe(observation, "send", carrier.get().topic()).start();
  }

  private static void stop(Observation observation, @Nullable Throwable error) {
    if (error != null) {
      observation.error(error);
    }
    observation.stop();
  }

  /**
   * Creates the observation for one listener call. A batch continues the trace of its first
   * message.
   */
  public static Observation process(
      ObservationRegistry registry, ConsumerRecord record, String listener, String group) {
    if (registry.isNoop()) {
      return Observation.NOOP;
    }
    var context =
        new ReceiverContext<ConsumerRecord>((from, name) -> from.header(name).orElse(null));
    context.setCarrier(record);
    return describe(
            Observation.createNotStarted("mq.listener", () -> context, registry),
            "process",
            record.topic())
        .lowCardinalityKeyValue("listener", listener)
        .lowCardinalityKeyValue("messaging.consumer.group.name", group)
        .highCardinalityKeyValue(
            "messaging.destination.partition.id", Integer.toString(record.partition().number()));
  }

  private static Observation describe(Observation observation, String operation, String topic) {
    return observation
        .contextualName(operation + " " + topic)
        .lowCardinalityKeyValue("messaging.system", "pulsemq")
        .lowCardinalityKeyValue("messaging.operation.type", operation)
        .lowCardinalityKeyValue("messaging.destination.name", topic);
  }
}
