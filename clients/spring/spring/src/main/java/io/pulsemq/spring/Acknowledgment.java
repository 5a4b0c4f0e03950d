package io.pulsemq.spring;

import io.pulsemq.Transaction;
import java.time.Duration;

/**
 * A handle for acknowledging the message or batch that a listener received. The first outcome
 * counts. A nack, reject or snooze after an acknowledgment throws {@link IllegalStateException}.
 */
public interface Acknowledgment {
  /**
   * Finishes this message or batch, without waiting for the listener's sends. Any thread can call
   * this method. A consumer group commits each partition up to its first unacknowledged message,
   * and its listener fails if a message stays unacknowledged for the poll interval.
   */
  void acknowledge();

  /**
   * Acknowledges the message if a PulseMQ transaction commits. Call this within the listener, at
   * the start of the transaction's function. If the transaction aborts, the listener has failed,
   * even if it catches the exception. A queue listener's nack, reject or snooze aborts the
   * transaction. Any other call of this handle throws until the transaction ends.
   */
  default void acknowledgeIn(Transaction tx) {
    throw new UnsupportedOperationException("acknowledgeIn");
  }

  /**
   * Redelivers the message after the delay. In a consumer group, the partition waits until then,
   * and you must call this method from within the listener.
   */
  void nack(Duration delay);

  /**
   * Sends the message to the dead-letter topic. In a consumer group, you must call this method from
   * within the listener, and the message is retried if there is no dead-letter topic.
   */
  void reject(String reason);

  /**
   * Redelivers the job after a delay of up to 7 days, without counting this attempt. Only a queue
   * listener can call this method.
   */
  default void snooze(Duration delay) {
    throw new UnsupportedOperationException("snooze");
  }
}
