package io.pulsemq.internal;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A future that the client gives to the application, or a stage that depends on one.
 *
 * <p>The client first resolves the future, which only records the result. A {@link CallbackThread}
 * then completes it, so that callbacks run in order and cannot block the client. While that thread
 * is blocked, a thread that waits in {@code join} or {@code get} completes the future itself.
 */
public class OrderedFuture<T> extends CompletableFuture<T> {
  private static final long POLL_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
  private static final long POLL_NANOS_WHILE_BLOCKED = TimeUnit.MILLISECONDS.toNanos(1);

  /** The thread that completes this future. */
  protected final CallbackThread callbacks;

  /** The future that the client resolves. It is this one, unless this is a dependent stage. */
  protected final OrderedFuture<?> source;

  private @Nullable T value;
  private @Nullable Throwable failure;
  private volatile boolean resolved;

  /** Creates a stage that depends on the source, or a future to resolve if that is null. */
  public OrderedFuture(CallbackThread callbacks, @Nullable OrderedFuture<?> source) {
    this.callbacks = callbacks;
    this.source = source == null ? this : source;
  }

  /** Records the result, which is a failure unless that is null. No callback runs. */
  public void resolve(@Nullable T value, @Nullable Throwable failure) {
    this.value = value;
    this.failure = failure;
    resolved = true;
  }

  /** Returns the failure that {@link #resolve} has recorded, if any. */
  protected final @Nullable Throwable failure() {
    return resolved ? failure : null;
  }

  void publish() {
    if (failure == null) {
      complete(value);
    } else {
      completeExceptionally(failure);
    }
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new OrderedFuture<>(callbacks, source);
  }

  @Override
  public T join() {
    boolean interrupted = false;
    while (!isDone()) {
      try {
        await(Long.MAX_VALUE);
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
    return super.join();
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    await(Long.MAX_VALUE);
    return super.get();
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    await(unit.toNanos(timeout));
    return super.get(0, unit);
  }

  /** Waits until the future is done or the time has passed. */
  protected void await(long nanos) throws InterruptedException {
    long start = System.nanoTime();
    for (long left = nanos; left > 0 && !isDone(); left = nanos - (System.nanoTime() - start)) {
      boolean blocked = callbacks.isBlocked();
      if (blocked && source.resolved) {
        source.publish();
      }
      try {
        super.get(
            Math.min(left, blocked ? POLL_NANOS_WHILE_BLOCKED : POLL_NANOS), TimeUnit.NANOSECONDS);
      } catch (ExecutionException | TimeoutException | CancellationException expected) {
        // The caller reports the result.
      }
    }
  }
}
