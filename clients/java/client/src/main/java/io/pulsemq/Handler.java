package io.pulsemq;

/** A function that processes one message or job. */
@FunctionalInterface
public interface Handler<T> {
  /**
   * Processes the item. The call succeeds if it returns normally, and the messages that it sends on
   * this thread are stored. A failed send doesn't count if the application receives its error.
   */
  void handle(T item) throws Exception;
}
