package io.pulsemq.spring.listener;

import java.util.concurrent.CompletableFuture;

/** A call of an {@code @Async} listener that was submitted to its executor. */
final class AsyncCall {
  final CompletableFuture<Void> started = new CompletableFuture<>();
  final CompletableFuture<Void> ended = new CompletableFuture<>();

  /** Keeps the method from running, and returns false if it has already started. */
  boolean cancel() {
    if (!started.cancel(false)) {
      return false;
    }
    ended.complete(null);
    return true;
  }
}
