package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * One thread that runs tasks in order, each while it holds the owner's monitor, and wakes who waits
 * on that monitor after each. Tasks never block and never call the application. Once it is closed,
 * tasks are dropped.
 */
public final class Loop implements Executor {
  private static final Logger LOG = ClientLogger.of(Loop.class);

  private final ScheduledThreadPoolExecutor executor;
  private final Object monitor;

  /** The thread starts with the first task. */
  public Loop(String name, Object monitor) {
    this.monitor = monitor;
    executor =
        new ScheduledThreadPoolExecutor(1, threads(name), new ThreadPoolExecutor.DiscardPolicy());
    executor.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
    executor.setRemoveOnCancelPolicy(true);
  }

  /** Lets the thread end after a second without tasks or timers. The next task starts a new one. */
  public void endThreadWhenIdle() {
    executor.setMaximumPoolSize(1);
    executor.setKeepAliveTime(1, TimeUnit.SECONDS);
    executor.allowCoreThreadTimeOut(true);
  }

  /** Makes daemon threads with the client's prefix in their name. */
  public static ThreadFactory threads(String name) {
    return task -> {
      Thread thread = new Thread(task, "pulsemq-" + name);
      thread.setDaemon(true);
      return thread;
    };
  }

  /** Takes the failure of a future out of its wrapper. */
  public static MqException unwrap(Throwable failure) {
    Throwable cause = failure instanceof CompletionException ? failure.getCause() : failure;
    return cause instanceof MqException known
        ? known
        : new MqException(Kind.PROTOCOL, "unexpected error", cause);
  }

  @Override
  public void execute(Runnable task) {
    executor.execute(() -> run(task));
  }

  /** Runs the task later. */
  public void after(Duration delay, Runnable task) {
    executor.schedule(() -> run(task), delay.toNanos(), TimeUnit.NANOSECONDS);
  }

  /** Runs the task when a pause ends. */
  public void after(CompletableFuture<Void> pause, Runnable task) {
    pause.thenRun(() -> execute(task));
  }

  /** Runs the task again and again, until the result is cancelled. */
  public Future<?> every(Duration period, Runnable task) {
    return executor.scheduleWithFixedDelay(
        () -> run(task), period.toNanos(), period.toNanos(), TimeUnit.NANOSECONDS);
  }

  /** Goes on in the loop when the future is complete; never within this call. */
  public <T> void when(
      CompletableFuture<T> future, Consumer<T> success, Consumer<MqException> failure) {
    future.whenComplete(
        (value, error) ->
            execute(
                error == null ? () -> success.accept(value) : () -> failure.accept(unwrap(error))));
  }

  /** Ends the thread after the tasks that are due. */
  public void close() {
    executor.shutdown();
  }

  /** Runs a task on the calling thread, ahead of any queued tasks. This saves a thread switch. */
  public void run(Runnable task) {
    synchronized (monitor) {
      try {
        task.run();
      } catch (RuntimeException | Error e) {
        // The executor would swallow it.
        LOG.log(Level.ERROR, "a background task failed", e);
      }
      monitor.notifyAll();
    }
  }
}
