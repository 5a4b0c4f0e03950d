package io.pulsemq;

/** A function that processes one message or job. */
@FunctionalInterface
public interface Handler<T> {
  /** Processes the item. Returning normally reports success, and throwing reports failure. */
  void handle(T item) throws Exception;
}
