package io.pulsemq.consumer;

import io.pulsemq.consumer.HandlerCalls.Call;
import java.util.Iterator;
import java.util.Objects;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A partition's handler calls that have returned and wait for their sends, oldest first. There can
 * be as many as a producer's buffer has messages, so the calls link to each other instead of being
 * hashed into a set. The fetcher's monitor guards this class.
 */
final class SendingCalls implements Iterable<Call> {
  private @Nullable Call first;
  private @Nullable Call last;

  boolean isEmpty() {
    return first == null;
  }

  /** Returns the oldest call. The list must not be empty. */
  Call getFirst() {
    return Objects.requireNonNull(first);
  }

  void add(Call call) {
    call.previous = last;
    if (last == null) {
      first = call;
    } else {
      last.next = call;
    }
    last = call;
  }

  /** Removes a call, which must be in the list. */
  void remove(Call call) {
    if (call.previous == null) {
      first = call.next;
    } else {
      call.previous.next = call.next;
    }
    if (call.next == null) {
      last = call.previous;
    } else {
      call.next.previous = call.previous;
    }
    // An application that keeps a send's future must not keep the neighboring calls too.
    call.previous = null;
    call.next = null;
  }

  @Override
  public Iterator<Call> iterator() {
    return Stream.iterate(first, Objects::nonNull, call -> call.next).iterator();
  }
}
