package io.pulsemq.producer;

import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.OrderedFuture;
import io.pulsemq.internal.SendFailures;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * The future of a send, or a stage that depends on it. Waiting for a pending send from a callback
 * fails, because the callback is blocking the thread that completes sends.
 *
 * <p>Each method that gives the application a failure marks the send's result as received, so that
 * a flush does not report it again.
 */
sealed class SendFuture<T> extends OrderedFuture<T> {
  private static final Logger LOG = ClientLogger.of(Producer.class);
  private static final Exception TIMER_CANCELED = new CompletionException(null);

  // A failing send and its receiver each set their field and then read the other, so one sees both.
  private volatile boolean received;
  private volatile boolean counted;

  /** The future of a handler's send. Other sends don't pay for its field. */
  static final class InHandler<T> extends SendFuture<T> {
    private final HandlerSends call;

    InHandler(CallbackThread callbacks, HandlerSends call) {
      super(callbacks, null);
      this.call = call;
    }

    @Override
    void ended() {
      call.sendEnded(this);
    }
  }

  SendFuture(CallbackThread callbacks, @Nullable OrderedFuture<?> source) {
    super(callbacks, source);
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new SendFuture<>(callbacks, source);
  }

  @Override
  protected void await(long nanos) throws InterruptedException {
    if (callbacks.isCurrent() && !isDone() && !source.isDone()) {
      var failure =
          new IllegalStateException(
              "waiting for a send in a send callback would deadlock: use thenCompose instead");
      // The exception ends up in the callback's own stage, which applications rarely check.
      LOG.log(Level.ERROR, failure.getMessage(), failure);
      throw failure;
    }
    super.await(nanos);
  }

  /** Records a failure, and counts it unless it will be received. Hold the tally's lock. */
  void fail(SendException failure, SendFailures.Tally tally) {
    resolve(null, failure);
    counted = true;
    if (received) {
      counted = false;
    } else {
      tally.add(failure);
    }
  }

  /** Runs once, after the send's callbacks. The application can't trigger it with a timeout. */
  void ended() {}

  @Nullable SendException unreceivedFailure() {
    return !received && failure() instanceof SendException failure ? failure : null;
  }

  /** Ignores the callbacks so far, because an interceptor's are not the application's. */
  void forgetReceivers() {
    if (received) {
      received = false;
    }
  }

  /** Marks the send's result as received, and returns whether it already was. */
  boolean receive() {
    SendFuture<?> send = (SendFuture<?>) source;
    boolean before = send.received;
    send.received = true;
    if (send.counted && send.failure() instanceof SendException failure) {
      SendFailures.Tally tally = Objects.requireNonNull(failure.tally);
      synchronized (tally.lock()) {
        if (send.counted) {
          send.counted = false;
          tally.remove();
        }
      }
    }
    return before;
  }

  @Override
  public T join() {
    receive();
    return super.join();
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    boolean before = receive();
    try {
      return super.get();
    } catch (InterruptedException e) {
      ((SendFuture<?>) source).received = before;
      throw e;
    }
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    boolean before = receive();
    try {
      return super.get(timeout, unit);
    } catch (InterruptedException | TimeoutException e) {
      ((SendFuture<?>) source).received = before;
      throw e;
    }
  }

  @Override
  public boolean isCompletedExceptionally() {
    boolean failed = super.isCompletedExceptionally();
    if (failed) {
      receive();
    }
    return failed;
  }

  @Override
  public CompletableFuture<T> orTimeout(long timeout, TimeUnit unit) {
    return onTimeout(timeout, unit, () -> completeExceptionally(new TimeoutException()));
  }

  @Override
  public CompletableFuture<T> completeOnTimeout(T value, long timeout, TimeUnit unit) {
    return onTimeout(timeout, unit, () -> complete(value));
  }

  /** The inherited timers call {@link #whenComplete}, which would receive the failure. */
  private CompletableFuture<T> onTimeout(long timeout, TimeUnit unit, Runnable action) {
    var timer = new CompletableFuture<Void>();
    timer.thenRun(action);
    super.whenComplete((value, failure) -> timer.completeExceptionally(TIMER_CANCELED));
    timer.completeOnTimeout(null, timeout, unit);
    return this;
  }

  @Override
  public T getNow(T absent) {
    return isDone() ? join() : absent;
  }

  @Override
  public Throwable exceptionNow() {
    Throwable failure = super.exceptionNow();
    receive();
    return failure;
  }

  @Override
  public CompletableFuture<T> whenComplete(BiConsumer<? super T, ? super Throwable> callback) {
    receive();
    return super.whenComplete(callback);
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> callback) {
    receive();
    return super.whenCompleteAsync(callback);
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(
      BiConsumer<? super T, ? super Throwable> callback, Executor executor) {
    receive();
    return super.whenCompleteAsync(callback, executor);
  }

  @Override
  public <U> CompletableFuture<U> handle(BiFunction<? super T, Throwable, ? extends U> callback) {
    receive();
    return super.handle(callback);
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(
      BiFunction<? super T, Throwable, ? extends U> callback) {
    receive();
    return super.handleAsync(callback);
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(
      BiFunction<? super T, Throwable, ? extends U> callback, Executor executor) {
    receive();
    return super.handleAsync(callback, executor);
  }

  @Override
  public CompletableFuture<T> exceptionally(Function<Throwable, ? extends T> callback) {
    receive();
    return super.exceptionally(callback);
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(Function<Throwable, ? extends T> callback) {
    receive();
    return super.exceptionallyAsync(callback);
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(
      Function<Throwable, ? extends T> callback, Executor executor) {
    receive();
    return super.exceptionallyAsync(callback, executor);
  }

  @Override
  public CompletableFuture<T> exceptionallyCompose(
      Function<Throwable, ? extends CompletionStage<T>> callback) {
    receive();
    return super.exceptionallyCompose(callback);
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(
      Function<Throwable, ? extends CompletionStage<T>> callback) {
    receive();
    return super.exceptionallyComposeAsync(callback);
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(
      Function<Throwable, ? extends CompletionStage<T>> callback, Executor executor) {
    receive();
    return super.exceptionallyComposeAsync(callback, executor);
  }
}
