package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;

/** A record on its way to a listener. */
public interface Delivery {
  /** The record. */
  ConsumerRecord record();

  /** How often it has been delivered, from 1. The broker counts for a queue, else the container. */
  int attempt();

  /** Whether it is of a queue group. */
  boolean isQueue();

  /** Whether the broker will not deliver it again; never in a stream group. */
  boolean isLastAttempt();
}
