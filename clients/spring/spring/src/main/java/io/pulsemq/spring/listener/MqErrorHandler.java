package io.pulsemq.spring.listener;

import java.time.Duration;

/** Decides what happens to a message after its listener throws. */
@FunctionalInterface
public interface MqErrorHandler {
  /**
   * Returns the outcome for a failed delivery. If this method throws, the message is retried after
   * 1 second.
   */
  Outcome handle(Delivery delivery, Exception failure);

  /** The outcome of a failed delivery. */
  sealed interface Outcome {}

  /**
   * Retries the message after a delay. In a queue group, a zero delay selects the queue's backoff,
   * and the topic's attempt limit still applies.
   */
  record Retry(Duration delay) implements Outcome {}

  /**
   * Sends the message to the topic's {@code dead.letter.topic}. If there is none, a consumer group
   * keeps retrying the message, and a queue group keeps it as a dead job. A custom handler that
   * rejects a message that cannot be deserialized skips it instead.
   */
  record Reject() implements Outcome {}

  /** Treats the message as processed. */
  record Recovered() implements Outcome {}
}
