package io.pulsemq.internal;

import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * Runs the application's code in order, on a thread that does none of the client's own work. Its
 * users must bound the number of tasks. The thread ends when it is idle, so it needs no closing.
 */
public final class CallbackThread implements Executor {
  private static final Duration BLOCKED_AFTER = Duration.ofSeconds(1);
  private static final ScopedValue<CallbackThread> CURRENT = ScopedValue.newInstance();

  private final Executor executor;
  private volatile @Nullable Thread thread;

  /** The future whose callbacks are running. */
  private final AtomicReference<@Nullable OrderedFuture<?>> running = new AtomicReference<>();

  // Guarded by this. Observers measure the time, so that the thread never has to read the clock.
  private @Nullable OrderedFuture<?> observed;
  private Deadline blockedAt = Deadline.never();

  /** The thread starts with the first task. */
  public CallbackThread(String name) {
    executor =
        new ThreadPoolExecutor(
            0,
            1,
            1,
            TimeUnit.SECONDS,
            new LinkedBlockingQueue<>(),
            task -> {
              Runnable marked = () -> ScopedValue.where(CURRENT, this).run(task);
              thread = Loop.threads(name).newThread(marked);
              return thread;
            });
  }

  @Override
  public void execute(Runnable task) {
    executor.execute(task);
  }

  /** Returns whether the caller is running on this thread. */
  public boolean isCurrent() {
    return Thread.currentThread() == thread;
  }

  /** Returns whether the caller is running on any callback thread. */
  public static boolean isAnyCurrent() {
    return CURRENT.isBound();
  }

  /** Completes a resolved future and runs its callbacks. Call it from a task on this thread. */
  public void complete(OrderedFuture<?> future) {
    running.lazySet(future);
    future.publish();
    running.lazySet(null);
  }

  /** Returns whether a call at least a second ago found the same callback running. */
  synchronized boolean isBlocked() {
    OrderedFuture<?> current = running.get();
    if (current != observed) {
      observed = current;
      blockedAt = Deadline.after(BLOCKED_AFTER);
    }
    return current != null && blockedAt.passed();
  }
}
