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
 * a flush does not report it again. It also calls {@link #delivered} when it hands the failure
 * over, because a handler's send fails its call unless that happens before the handler returns.
 */
sealed class SendFuture<T> extends OrderedFuture<T> permits HandlerSend, DeferredSend {
  private static final Logger LOG = ClientLogger.of(Producer.class);
  private static final Exception TIMER_CANCELED = new CompletionException(null);

  // A failing send and its receiver each set their field and then read the other, so one sees both.
  private volatile boolean received;
  private volatile boolean counted;

  SendFuture(CallbackThread callbacks, @Nullable OrderedFuture<?> source) {
    super(callbacks, source);
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new SendFuture<>(callbacks, source);
  }

  @Override
  protected void await(long nanos) throws InterruptedException {
    send().beforeWait();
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

  /** Returns the future of the send itself. The next six methods are called only on that one. */
  final SendFuture<?> send() {
    return (SendFuture<?>) source;
  }

  /** Runs once, after the send's callbacks. The application can't trigger it with a timeout. */
  void ended() {}

  /** Runs before a thread waits for this send or one of its stages. */
  void beforeWait() {}

  /** Ignores the callbacks so far, because an interceptor's are not the application's. */
  void handToApplication() {
    if (received) {
      received = false;
    }
  }

  /** Returns whether the callbacks that are added now have to call {@link #delivered}. */
  boolean tracksDelivery() {
    return false;
  }

  /** Notes that the application gets this exception from the send or one of its stages. */
  void delivered(Throwable thrown) {}

  void setReceived(boolean value) {
    received = value;
    if (value && counted && failure() instanceof SendException failure) {
      SendFailures.Tally tally = Objects.requireNonNull(failure.tally);
      synchronized (tally.lock()) {
        if (counted) {
          counted = false;
          tally.remove();
        }
      }
    }
  }

  /** Marks the send's result as received, and returns whether it already was. */
  final boolean receive() {
    boolean before = send().received;
    send().setReceived(true);
    return before;
  }

  final boolean isReceived() {
    return send().received;
  }

  private void deliver(@Nullable Throwable thrown) {
    if (thrown != null) {
      send().delivered(thrown);
    }
  }

  private BiConsumer<? super T, ? super Throwable> receivingConsumer(
      BiConsumer<? super T, ? super Throwable> callback) {
    receive();
    if (!send().tracksDelivery()) {
      return callback;
    }
    return (value, thrown) -> {
      deliver(thrown);
      callback.accept(value, thrown);
    };
  }

  private <U> BiFunction<? super T, Throwable, ? extends U> receivingFunction(
      BiFunction<? super T, Throwable, ? extends U> callback) {
    receive();
    if (!send().tracksDelivery()) {
      return callback;
    }
    return (value, thrown) -> {
      deliver(thrown);
      return callback.apply(value, thrown);
    };
  }

  private <U> Function<Throwable, ? extends U> receivingFallback(
      Function<Throwable, ? extends U> callback) {
    receive();
    if (!send().tracksDelivery()) {
      return callback;
    }
    return thrown -> {
      deliver(thrown);
      return callback.apply(thrown);
    };
  }

  @Override
  public T join() {
    receive();
    try {
      return super.join();
    } catch (CompletionException e) {
      deliver(e);
      throw e;
    }
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    boolean before = receive();
    try {
      return super.get();
    } catch (ExecutionException e) {
      deliver(e);
      throw e;
    } catch (InterruptedException e) {
      send().setReceived(before);
      throw e;
    }
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    boolean before = receive();
    try {
      return super.get(timeout, unit);
    } catch (ExecutionException e) {
      deliver(e);
      throw e;
    } catch (InterruptedException | TimeoutException e) {
      send().setReceived(before);
      throw e;
    }
  }

  @Override
  public boolean isCompletedExceptionally() {
    boolean failed = super.isCompletedExceptionally();
    if (failed) {
      receive();
      deliver(isCancelled() ? null : super.exceptionNow());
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
    deliver(failure);
    return failure;
  }

  @Override
  public CompletableFuture<T> whenComplete(BiConsumer<? super T, ? super Throwable> callback) {
    return super.whenComplete(receivingConsumer(callback));
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> callback) {
    return super.whenCompleteAsync(receivingConsumer(callback));
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(
      BiConsumer<? super T, ? super Throwable> callback, Executor executor) {
    return super.whenCompleteAsync(receivingConsumer(callback), executor);
  }

  @Override
  public <U> CompletableFuture<U> handle(BiFunction<? super T, Throwable, ? extends U> callback) {
    return super.handle(receivingFunction(callback));
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(
      BiFunction<? super T, Throwable, ? extends U> callback) {
    return super.handleAsync(receivingFunction(callback));
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(
      BiFunction<? super T, Throwable, ? extends U> callback, Executor executor) {
    return super.handleAsync(receivingFunction(callback), executor);
  }

  @Override
  public CompletableFuture<T> exceptionally(Function<Throwable, ? extends T> callback) {
    return super.exceptionally(receivingFallback(callback));
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(Function<Throwable, ? extends T> callback) {
    return super.exceptionallyAsync(receivingFallback(callback));
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(
      Function<Throwable, ? extends T> callback, Executor executor) {
    return super.exceptionallyAsync(receivingFallback(callback), executor);
  }

  @Override
  public CompletableFuture<T> exceptionallyCompose(
      Function<Throwable, ? extends CompletionStage<T>> callback) {
    return super.exceptionallyCompose(receivingFallback(callback));
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(
      Function<Throwable, ? extends CompletionStage<T>> callback) {
    return super.exceptionallyComposeAsync(receivingFallback(callback));
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(
      Function<Throwable, ? extends CompletionStage<T>> callback, Executor executor) {
    return super.exceptionallyComposeAsync(receivingFallback(callback), executor);
  }
}
