package io.pulsemq.internal;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.serialization.Serializer;
import org.jspecify.annotations.Nullable;

/** A framework's serializer, which has its own format for transactions and requesters. */
public interface PayloadConverter extends Serializer {
  /** Returns the message value for an object or a string that is being sent. */
  byte[] convert(Object payload);

  /** Records that a listener of this application replies to requests through a converter. */
  void addResponder(String topic, Class<?> requestType, Class<?> replyType, Object converter);

  /** Returns whether the responder to this request is known to use the framework's format. */
  boolean convertsRequest(String topic, @Nullable Object payload, Class<?> replyType);

  /** Reads a reply whose value is not null. */
  @Nullable Object read(ConsumerRecord reply, Class<?> type);
}
