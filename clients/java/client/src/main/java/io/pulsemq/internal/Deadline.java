package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;

/** A moment on the monotonic clock, and the ways to wait until then. */
public record Deadline(long nanoTime) {
  /** How long {@code close()} may take. */
  public static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(30);

  /** As good as no limit, and far from an overflow. */
  public static final Duration FOREVER = Duration.ofDays(36_500);

  /** So long from now. */
  public static Deadline after(Duration duration) {
    return new Deadline(
        System.nanoTime() + (duration.compareTo(FOREVER) > 0 ? FOREVER : duration).toNanos());
  }

  /** A deadline that does not come. */
  public static Deadline never() {
    return after(FOREVER);
  }

  /** The time that is left, or zero. */
  public Duration remaining() {
    return Duration.ofNanos(Math.max(0, nanoTime - System.nanoTime()));
  }

  /** The milliseconds that are left, for timeouts in which 0 would mean none. */
  public int timeoutMillis() {
    return (int) Math.min(Integer.MAX_VALUE, remaining().toMillis() + 1);
  }

  /** Whether it has come. */
  public boolean passed() {
    return nanoTime - System.nanoTime() <= 0;
  }

  /** This deadline, or a later one that leaves so much time. */
  public Deadline atLeast(Duration least) {
    return remaining().compareTo(least) < 0 ? after(least) : this;
  }

  /** This deadline, or an earlier one that leaves so much time. */
  public Deadline atMost(Duration most) {
    return remaining().compareTo(most) > 0 ? after(most) : this;
  }

  /** Waits for the result, and throws the failure as it is. */
  public <T> T await(Future<T> future) {
    try {
      return future.get(remaining().toNanos(), TimeUnit.NANOSECONDS);
    } catch (ExecutionException e) {
      throw Loop.unwrap(e.getCause());
    } catch (TimeoutException e) {
      throw new MqException(Kind.TIMEOUT, "the request timed out");
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  /** Waits on a monitor until the condition holds; false if the time runs out first. */
  public boolean await(Object monitor, BooleanSupplier condition) {
    synchronized (monitor) {
      while (!condition.getAsBoolean()) {
        if (passed()) {
          return false;
        }
        try {
          monitor.wait(timeoutMillis());
        } catch (InterruptedException e) {
          throw interrupted();
        }
      }
      return true;
    }
  }

  /** Waits for a permit. Returns false if the time runs out first. */
  public boolean acquire(Semaphore semaphore) {
    try {
      return semaphore.tryAcquire(remaining().toNanos(), TimeUnit.NANOSECONDS);
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  /** Waits during closing, which an interrupt shortens but must not leave half done. */
  public void awaitQuietly(Object monitor, BooleanSupplier condition) {
    try {
      await(monitor, condition);
    } catch (MqException expected) {
      // The interrupt flag is set.
    }
  }

  /** Waits on a monitor despite interrupts, and restores the interrupt flag afterward. */
  public void awaitUninterruptibly(Object monitor, BooleanSupplier condition) {
    boolean interrupted = Thread.interrupted();
    awaitQuietly(monitor, condition);
    while (Thread.interrupted()) {
      interrupted = true;
      if (passed()) {
        break;
      }
      awaitQuietly(monitor, condition);
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Waits until a pause ends or this deadline passes. */
  public void sleep(Future<Void> pause) {
    try {
      await(pause);
    } catch (MqException e) {
      if (e.kind() != Kind.TIMEOUT) {
        throw e;
      }
    }
  }

  /** Waits until it has come. */
  public void sleep() {
    await(new Object(), () -> false);
  }

  /** Reports an interrupt in a call that doesn't have to wait. */
  public static void throwIfInterrupted() {
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted();
    }
  }

  private static MqException interrupted() {
    Thread.currentThread().interrupt();
    return new MqException(Kind.INTERRUPTED, "interrupted while waiting");
  }
}
