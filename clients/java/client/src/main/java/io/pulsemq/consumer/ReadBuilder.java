package io.pulsemq.consumer;

import io.pulsemq.Position;
import io.pulsemq.internal.Require;
import org.jspecify.annotations.Nullable;

/** The settings that {@link PartitionConsumer} and {@link GroupConsumer} share. */
public abstract class ReadBuilder<B extends ReadBuilder<B>> {
  private int fetchBytes = 1 << 20;
  private long bufferBytes = 32 << 20;
  private @Nullable Position reset;
  private boolean skipDamaged;
  private boolean push;

  record ReadSettings(
      int fetchBytes,
      long bufferBytes,
      @Nullable Position reset,
      boolean skipDamaged,
      boolean push) {}

  ReadBuilder(@Nullable Position reset) {
    this.reset = reset;
  }

  abstract B self();

  /** The bytes that one fetch asks for; 1 MiB by default. */
  public B fetchBytes(int bytes) {
    fetchBytes = Require.positive("fetchBytes", bytes);
    return self();
  }

  /** The bytes that are read ahead, of all partitions; 32 MiB by default. */
  public B bufferBytes(long bytes) {
    bufferBytes = Require.range("bufferBytes", bytes, 1, Long.MAX_VALUE);
    return self();
  }

  /**
   * Where to go on when an offset is gone; null stops. By default only groups go on, at the
   * earliest.
   */
  public B reset(@Nullable Position position) {
    if (position instanceof Position.Offset) {
      throw new IllegalArgumentException(
          "reset is an offset: allowed are EARLIEST, LATEST and a time");
    }
    reset = position;
    return self();
  }

  /** Whether to go on behind records that the broker's disk has damaged, instead of stopping. */
  public B skipDamaged(boolean skip) {
    skipDamaged = skip;
    return self();
  }

  /** Lets the broker push records instead of being asked: better for many quiet partitions. */
  public B push(boolean push) {
    this.push = push;
    return self();
  }

  ReadSettings readSettings() {
    return new ReadSettings(fetchBytes, bufferBytes, reset, skipDamaged, push);
  }
}
