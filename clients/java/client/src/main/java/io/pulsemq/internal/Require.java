package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Failure;
import java.time.Duration;

/** Checks whose errors say what was given and what is allowed. */
public final class Require {
  private Require() {}

  /** Returns the value if it is within the bounds, which are included. */
  public static <T extends Comparable<T>> T within(String name, T value, T min, T max) {
    if (value.compareTo(min) < 0 || value.compareTo(max) > 0) {
      throw new IllegalArgumentException(
          name + " is " + value + ": must be between " + min + " and " + max);
    }
    return value;
  }

  /** The same for a number. */
  public static long range(String name, long value, long min, long max) {
    return within(name, value, min, max);
  }

  /** Returns a count that is at least 1. */
  public static int positive(String name, int value) {
    return within(name, value, 1, Integer.MAX_VALUE);
  }

  /** Returns a duration whose milliseconds are at least 1 and fit the wire's 32 bits. */
  public static Duration positive(String name, Duration value) {
    return within(name, value, Duration.ofMillis(1), Duration.ofDays(24));
  }

  /** Throws unless a consumer belongs to the client that runs the transaction. */
  public static void sameClient(Cluster ofTransaction, Cluster ofConsumer) {
    if (ofTransaction != ofConsumer) {
      throw new IllegalArgumentException(
          "the consumer belongs to another client: start the transaction with that client");
    }
  }

  /** Throws the error of an answer's item, if it has one. */
  public static void success(Failure error) {
    if (error.code() != Code.NONE.number) {
      throw new MqException(error);
    }
  }
}
