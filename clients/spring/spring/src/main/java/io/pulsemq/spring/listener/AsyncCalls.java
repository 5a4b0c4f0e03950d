package io.pulsemq.spring.listener;

import io.pulsemq.internal.Deadline;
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

  /** A pool adds threads only when its queue is full, so some calls must be allowed to wait. */
  private static final int WAITING_MAX = 32;

  /** An executor may silently discard a call, which must not block the listener forever. */
  private static final Duration START_TIMEOUT = Duration.ofMinutes(5);

  private static final Duration REJECTION_DELAY = Duration.ofSeconds(1);

  private final Set<AsyncCall> open = ConcurrentHashMap.newKeySet();
  private final Set<AsyncCall> waiting = ConcurrentHashMap.newKeySet();

  void add(List<? extends OpenDelivery> dispatched) {
    for (OpenDelivery delivery : dispatched) {
      AsyncCall call = delivery.asyncCall;
      if (call != null && open.add(call)) {
        call.ended.thenRun(() -> open.remove(call));
      }
    }
  }

  /** Adds a queue's calls. A job is released if its call is canceled, and fails if it throws. */
  void addJobs(List<? extends OpenDelivery> jobs, Dispatcher dispatcher) {
    add(jobs);
    for (OpenDelivery job : jobs) {
      AsyncCall call = job.asyncCall;
      if (call == null) {
        continue;
      }
      call.failed.thenAccept(thrown -> dispatcher.recoverAsync(job, thrown, jobs.size() == 1));
      call.whenCanceled(
          () -> {
            if (job.claim()) {
              job.release();
            }
          });
      if (waiting.add(call)) {
        call.started
            .completeOnTimeout(false, START_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)
            .thenRun(() -> waiting.remove(call));
      }
    }
  }

  /** Releases the jobs that have not started. Any thread can call this method. */
  void cancelWaiting() {
    waiting.forEach(AsyncCall::cancel);
  }

  /** Waits until the executor may take another call after these jobs. */
  void awaitCapacity(List<? extends OpenDelivery> jobs, BooleanSupplier proceed) {
    if (jobs.stream().anyMatch(job -> job.asyncCall != null && job.asyncCall.isCanceled())) {
      // The executor is full. It may be busy with other work, so the wait has a limit.
      Deadline retry = Deadline.after(REJECTION_DELAY);
      await(CompletableFuture.anyOf(ends()), () -> proceed.getAsBoolean() && !retry.passed());
    }
    while (waiting.size() >= WAITING_MAX && proceed.getAsBoolean()) {
      await(
          CompletableFuture.anyOf(
              waiting.stream().map(call -> call.started).toArray(CompletableFuture<?>[]::new)),
          () -> proceed.getAsBoolean() && waiting.size() >= WAITING_MAX);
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
