package io.pulsemq.queue;

import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.OrderedFuture;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Completes the futures of a worker's acks, nacks and lease extensions, in order. The worker stops
 * leasing while this is full, which bounds the backlog when a callback blocks.
 */
final class Outcomes {
  private static final int BACKLOG_MAX = 1 << 16;

  private final CallbackThread callbacks = new CallbackThread("settled");
  private final AtomicInteger backlog = new AtomicInteger();

  OrderedFuture<Void> newFuture() {
    return new OrderedFuture<>(callbacks, null);
  }

  OrderedFuture<Void> newDeferredAck(Settler settler) {
    return new DeferredAck(callbacks, settler);
  }

  void complete(List<OrderedFuture<Void>> resolved) {
    backlog.addAndGet(resolved.size());
    callbacks.execute(
        () -> {
          resolved.forEach(callbacks::complete);
          backlog.addAndGet(-resolved.size());
        });
  }

  boolean isFull() {
    return backlog.get() >= BACKLOG_MAX;
  }
}
