package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;

/** Selects the messages that a listener receives, before they are deserialized. */
@FunctionalInterface
public interface MqRecordFilter {
  /**
   * Returns true to deliver the message, or false to acknowledge it without calling the listener.
   * An exception goes to the error handler.
   */
  boolean accept(ConsumerRecord record);
}
