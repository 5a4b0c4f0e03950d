package io.pulsemq.spring.listener;

import java.time.Duration;

/** Decides what becomes of a record whose listener has thrown. */
@FunctionalInterface
public interface MqErrorHandler {
  /** If this throws too, the record is tried again after a second. */
  Outcome handle(Delivery delivery, Exception failure);

  /** What becomes of the record. */
  sealed interface Outcome {}

  /** It comes again. In a queue group zero is the topic's back-off, and the topic's limit holds. */
  record Retry(Duration delay) implements Outcome {}

  /** It goes to the topic's {@code dead.letter.topic}; without one it is logged and passed over. */
  record Reject() implements Outcome {}

  /** It counts as processed. */
  record Recovered() implements Outcome {}
}
