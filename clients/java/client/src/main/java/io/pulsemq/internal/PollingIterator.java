package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.function.BiFunction;

/** Iterates over what a consumer polls, one item at a time, until the consumer is closed. */
public final class PollingIterator<T> implements Iterator<T> {
  private final BiFunction<Integer, Duration, List<T>> poll;
  private List<T> polled = List.of();

  /** Takes the consumer's {@code poll(max, timeout)}. */
  public PollingIterator(BiFunction<Integer, Duration, List<T>> poll) {
    this.poll = poll;
  }

  @Override
  public boolean hasNext() {
    try {
      while (polled.isEmpty()) {
        polled = poll.apply(1, Deadline.FOREVER);
      }
      return true;
    } catch (MqException e) {
      if (e.kind() == Kind.CLOSED) {
        return false;
      }
      throw e;
    }
  }

  @Override
  public T next() {
    if (!hasNext()) {
      throw new NoSuchElementException("the consumer is closed");
    }
    T item = polled.get(0);
    polled = List.of();
    return item;
  }
}
