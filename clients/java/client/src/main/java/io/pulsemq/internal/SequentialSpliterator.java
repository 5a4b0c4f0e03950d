package io.pulsemq.internal;

import java.util.Iterator;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Consumer;

/**
 * A spliterator that rejects parallel streams. They read ahead, and a consumer's iterator treats a
 * message as processed when the next one is requested.
 */
public final class SequentialSpliterator<T> extends Spliterators.AbstractSpliterator<T> {
  private final Iterator<T> iterator;
  private final String advice;

  /** The advice tells the application how to process messages in parallel instead. */
  public SequentialSpliterator(Iterator<T> iterator, String advice) {
    super(Long.MAX_VALUE, 0);
    this.iterator = iterator;
    this.advice = advice;
  }

  @Override
  public boolean tryAdvance(Consumer<? super T> action) {
    boolean more = iterator.hasNext();
    if (more) {
      action.accept(iterator.next());
    }
    return more;
  }

  @Override
  public Spliterator<T> trySplit() {
    throw new IllegalStateException(
        "a parallel stream would acknowledge messages before processing them: " + advice);
  }
}
