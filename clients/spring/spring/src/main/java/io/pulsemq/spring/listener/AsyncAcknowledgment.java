package io.pulsemq.spring.listener;

import io.pulsemq.Transaction;
import io.pulsemq.spring.Acknowledgment;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * The acknowledgment of an asynchronous call in a consumer group. Only the listener's thread may
 * rewind a partition, so a nack or reject from another thread is applied when the call completes.
 */
final class AsyncAcknowledgment implements Acknowledgment, AutoCloseable {
  private final Acknowledgment target;
  private final Thread listener = Thread.currentThread();
  private @Nullable Runnable deferred;
  private boolean closed;

  AsyncAcknowledgment(Acknowledgment target) {
    this.target = target;
  }

  @Override
  public synchronized void acknowledge() {
    if (deferred == null) {
      target.acknowledge();
    }
  }

  @Override
  public void acknowledgeIn(Transaction tx) {
    target.acknowledgeIn(tx);
  }

  @Override
  public void nack(Duration delay) {
    fail(() -> target.nack(delay));
  }

  @Override
  public void reject(String reason) {
    fail(() -> target.reject(reason));
  }

  @Override
  public void snooze(Duration delay) {
    target.snooze(delay);
  }

  private synchronized void fail(Runnable outcome) {
    if (deferred != null) {
      return;
    }
    if (closed || Thread.currentThread() == listener) {
      outcome.run();
    } else {
      deferred = outcome;
    }
  }

  @Override
  public synchronized void close() {
    closed = true;
    if (deferred != null) {
      deferred.run();
    }
  }
}
