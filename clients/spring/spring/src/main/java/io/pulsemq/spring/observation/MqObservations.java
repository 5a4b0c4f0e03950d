package io.pulsemq.spring.observation;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.ReceiverContext;
import io.micrometer.observation.transport.SenderContext;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;

/**
 * The {@code mq.template} and {@code mq.listener} observations, which use OpenTelemetry attribute
 * names.
 */
public final class MqObservations {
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
    var context =
        new SenderContext<AtomicReference<ProducerRecord>>(
            (into, name, value) ->
                into.set(into.get().withoutHeader(name).withHeader(name, value)));
    context.setCarrier(carrier);
    Observation observation =
        describe(
                Observation.createNotStarted("mq.template", () -> context, registry),
                "send",
                record.topic())
            .start();
    return send.apply(carrier.get())
        .whenComplete(
            (result, error) -> {
              if (error != null) {
                observation.error(error);
              }
              observation.stop();
            });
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
