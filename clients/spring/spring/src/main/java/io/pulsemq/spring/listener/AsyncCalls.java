package io.pulsemq.spring.listener;

import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;

/** The {@code @Async} calls that one listener thread has submitted and that have not ended. */
final class AsyncCalls {
  /** The limit for an executor that starts any number of threads. */
  private static final int RUNNING_MAX = 500;

  /** An executor may silently discard a call, which must not block the listener forever. */
  private static final Duration START_TIMEOUT = Duration.ofMinutes(5);

  private final Set<AsyncCall> open = ConcurrentHashMap.newKeySet();

  void add(List<? extends OpenDelivery> dispatched) {
    for (OpenDelivery delivery : dispatched) {
      AsyncCall call = delivery.asyncCall;
      if (call != null && open.add(call)) {
        call.ended.thenRun(() -> open.remove(call));
      }
    }
  }

  /**
   * Waits until the executor has started these jobs and may take another. If the listener stops or
   * pauses first, the jobs that have not started are released.
   */
  void awaitCapacity(List<? extends OpenDelivery> jobs, BooleanSupplier proceed) {
    for (OpenDelivery job : jobs) {
      AsyncCall call = job.asyncCall;
      if (call != null) {
        long giveUpAt = System.nanoTime() + START_TIMEOUT.toNanos();
        await(call.started, () -> proceed.getAsBoolean() && System.nanoTime() - giveUpAt < 0);
        // The jobs of a batch share a call, so an earlier job may have canceled it.
        boolean canceled = call.started.isCancelled() || !proceed.getAsBoolean() && call.cancel();
        if (canceled && job.claim()) {
          job.release();
        }
      }
    }
    if (open.size() >= RUNNING_MAX) {
      await(
          CompletableFuture.anyOf(ends()),
          () -> proceed.getAsBoolean() && open.size() >= RUNNING_MAX);
    }
  }

  /** Waits for all calls to end, for as long as the condition is true. */
  void awaitAll(BooleanSupplier condition) {
    await(CompletableFuture.allOf(ends()), condition);
  }

  private CompletableFuture<?>[] ends() {
    return open.stream().map(call -> call.ended).toArray(CompletableFuture<?>[]::new);
  }

  private static void await(CompletableFuture<?> future, BooleanSupplier condition) {
    while (!future.isDone() && condition.getAsBoolean()) {
      try {
        future.get(MqListenerContainer.POLL_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
      } catch (InterruptedException | ExecutionException | TimeoutException expected) {
        // Only the future or the condition ends the wait.
      }
    }
  }
}
