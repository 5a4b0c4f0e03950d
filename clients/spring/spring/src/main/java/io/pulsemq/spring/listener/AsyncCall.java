package io.pulsemq.spring.listener;

import io.pulsemq.queue.QueueMessage;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** A call of an {@code @Async} listener that was submitted to its executor. */
final class AsyncCall {
  /** Completes with true when the method starts, or with false if it must no longer run. */
  final CompletableFuture<Boolean> started = new CompletableFuture<>();

  final CompletableFuture<Throwable> failed = new CompletableFuture<>();
  final CompletableFuture<Void> ended = new CompletableFuture<>();

  /** The list is empty in a consumer group. */
  final List<QueueMessage> jobs;

  AsyncCall(List<QueueMessage> jobs) {
    this.jobs = jobs;
    whenCanceled(() -> ended.complete(null));
  }

  /** Keeps the method from running, and returns false if it is too late for that. */
  boolean cancel() {
    return started.complete(false);
  }

  boolean isCanceled() {
    return !started.getNow(true);
  }

  void whenCanceled(Runnable action) {
    started.thenAccept(
        running -> {
          if (!running) {
            action.run();
          }
        });
  }
}
