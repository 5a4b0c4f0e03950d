package io.pulsemq.producer;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * The future of a send, or a stage that depends on it. Waiting for a pending send from a callback
 * fails, because the callback's thread is the only one that could complete it.
 */
final class SendFuture<T> extends CompletableFuture<T> {
  private static final Logger LOG = System.getLogger(Producer.class.getName());

  private final SendBuffer buffer;

  /** The future of the send, or null if this is that future. */
  private final @Nullable SendFuture<?> source;

  SendFuture(SendBuffer buffer) {
    this(buffer, null);
  }

  private SendFuture(SendBuffer buffer, @Nullable SendFuture<?> source) {
    this.buffer = buffer;
    this.source = source;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new SendFuture<>(buffer, send());
  }

  @Override
  public T join() {
    rejectDeadlock();
    return super.join();
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    rejectDeadlock();
    return super.get();
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    rejectDeadlock();
    return super.get(timeout, unit);
  }

  private SendFuture<?> send() {
    return source == null ? this : source;
  }

  private void rejectDeadlock() {
    if (buffer.inCallback() && !isDone() && !send().isDone()) {
      var failure =
          new IllegalStateException(
              "waiting for a send in a send callback would deadlock: use thenCompose instead");
      // The exception ends up in the callback's own stage, which applications rarely check.
      LOG.log(Level.ERROR, failure.getMessage(), failure);
      throw failure;
    }
  }
}
