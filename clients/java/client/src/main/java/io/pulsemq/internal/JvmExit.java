package io.pulsemq.internal;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * Flushes producers from the application's shutdown hooks. The JVM halts when its last hook returns
 * and accepts no new ones, so a producer's own hook can't cover the sends of a draining handler.
 */
public final class JvmExit {
  /** How long a flush can delay the exit. */
  public static final Duration FLUSH_TIMEOUT = Duration.ofSeconds(5);

  private static final Thread NO_HOOK = new Thread(null, null, "pulsemq-no-hook", 0, false);

  /** The flushes of all clients' active producers, because a handler can send with any client. */
  private static final Set<Consumer<Deadline>> FLUSHES = ConcurrentHashMap.newKeySet();

  private JvmExit() {}

  /** Returns whether the JVM has begun to run its shutdown hooks. */
  public static boolean hasBegun() {
    try {
      Runtime.getRuntime().removeShutdownHook(NO_HOOK);
      return false;
    } catch (IllegalStateException exiting) {
      return true;
    }
  }

  /** Adds the flush of a producer that has messages to send. */
  public static void register(Consumer<Deadline> flush) {
    FLUSHES.add(flush);
  }

  /** Removes a producer's flush. */
  public static void unregister(Consumer<Deadline> flush) {
    FLUSHES.remove(flush);
  }

  /** Flushes all producers if the JVM is exiting. A consumer calls this at the end of its close. */
  public static void flushIfExiting(Deadline closeBy) {
    if (!hasBegun()) {
      return;
    }
    Deadline deadline = closeBy.atMost(FLUSH_TIMEOUT).atLeast(Membership.GRACE);
    Executor thread = task -> Loop.threads("flush").newThread(task).start();
    FLUSHES.stream()
        .map(flush -> CompletableFuture.runAsync(() -> flush.accept(deadline), thread))
        .toList()
        .forEach(CompletableFuture::join);
  }
}
