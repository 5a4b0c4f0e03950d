package io.pulsemq.producer;

import io.pulsemq.Interceptor;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The sends that one handler call has started, for internal use by consumers and listener
 * containers. Each takes room in its producer's buffer, which bounds the calls that wait for them.
 */
public final class HandlerSends {
  private static final ScopedValue<HandlerSends> CURRENT = ScopedValue.newInstance();
  private static final CompletableFuture<Void> ENDED = CompletableFuture.completedFuture(null);

  /** Any further failure fails the call, even if the handler receives its error later. */
  private static final int FAILED_MAX = 1 << 16;

  // Only the call's own scope writes this, so it can be read without the lock afterward.
  private boolean used;

  /** A send can end before it is counted, so this can be negative while the handler runs. */
  private int pending;

  /** Whether a handler that has sent something has returned. */
  private boolean returned;

  private @Nullable CompletableFuture<Void> ended;

  /** The failed sends whose errors the handler had not received when they ended. */
  private List<HandlerSend> failed = List.of();

  /** The error that fails the call, once that is certain. */
  private @Nullable RuntimeException error;

  /** Creates an instance for one call. */
  public HandlerSends() {}

  /** Runs the handler, and adopts the sends that it starts on this thread. */
  public void collect(Interceptor.Step handler) throws Exception {
    try {
      ScopedValue.where(CURRENT, this)
          .call(
              () -> {
                handler.run();
                return null;
              });
    } finally {
      if (used) {
        synchronized (this) {
          returned = true;
        }
      }
    }
  }

  static @Nullable HandlerSends current() {
    return CURRENT.isBound() ? CURRENT.get() : null;
  }

  /** Runs the action unless the handler has returned. */
  synchronized void whileRunning(Runnable action) {
    if (!returned) {
      action.run();
    }
  }

  synchronized void started() {
    used = true;
    pending++;
  }

  void sendEnded(HandlerSend send) {
    CompletableFuture<Void> all;
    synchronized (this) {
      RuntimeException failure = send.unhandledFailure();
      if (failure != null && failed.size() == FAILED_MAX) {
        error = failure;
      } else if (failure != null) {
        failed = failed.isEmpty() ? new ArrayList<>() : failed;
        failed.add(send);
      }
      all = --pending == 0 ? ended : null;
    }
    if (all != null) {
      all.complete(null);
    }
  }

  /**
   * Completes when every send has ended and its callbacks have run. Call this after the handler has
   * returned. Dependent actions must not block, because they run on a producer's callback thread.
   */
  public CompletableFuture<Void> ended() {
    if (!used) {
      return ENDED;
    }
    synchronized (this) {
      if (ended == null) {
        ended = pending == 0 ? ENDED : new CompletableFuture<>();
      }
      return ended;
    }
  }

  /** Returns whether a send has failed, and the handler did not receive its error in time. */
  public boolean hasFailed() {
    return used && firstFailure() != null;
  }

  /** Returns the first such error, if any. A flush or close then no longer reports these sends. */
  public @Nullable RuntimeException takeFailure() {
    if (!used) {
      return null;
    }
    synchronized (this) {
      RuntimeException first = firstFailure();
      failed.forEach(SendFuture::receive);
      return first;
    }
  }

  private synchronized @Nullable RuntimeException firstFailure() {
    for (int i = 0; error == null && i < failed.size(); i++) {
      error = failed.get(i).unhandledFailure();
    }
    return error;
  }
}
