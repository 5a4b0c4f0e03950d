package io.pulsemq;

/** Processes one record or message. */
@FunctionalInterface
public interface Handler<T> {
  /** Returning says that it is done; throwing, that it is not. */
  void handle(T item) throws Exception;
}
