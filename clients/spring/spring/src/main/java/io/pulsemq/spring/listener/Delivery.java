package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;

/** One delivery of a message to a listener. */
public interface Delivery {
  /** Returns the message. */
  ConsumerRecord record();

  /**
   * Returns the attempt number, starting at 1. The broker keeps the count for a queue group, and
   * the container keeps it for a consumer group.
   */
  int attempt();

  /** Returns whether the message came from a queue group. */
  boolean isQueue();

  /** Returns whether this is the broker's final attempt. It is always false in a consumer group. */
  boolean isLastAttempt();
}
