package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Loop;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/** What the senders of one producer share. They run in its loop alone. */
record ProducerContext(
    Cluster cluster,
    Producer.Settings settings,
    Loop loop,
    Linger linger,
    SendBuffer buffer,
    BlockPool requestPool,
    ProducerIds ids,
    Executor partitionerThread) {
  boolean expired(PendingRecord record) {
    return record.after(settings.deliveryTimeout()).passed();
  }

  MqException timeout(@Nullable MqException lastFailure) {
    return new MqException(
        Kind.TIMEOUT,
        "the send timed out after " + settings.deliveryTimeout().toMillis() + " ms",
        lastFailure);
  }
}
