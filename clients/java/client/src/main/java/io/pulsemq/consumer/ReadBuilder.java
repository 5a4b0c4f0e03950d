package io.pulsemq.consumer;

import io.pulsemq.Position;
import io.pulsemq.internal.Require;
import org.jspecify.annotations.Nullable;

/** The builder settings that {@link PartitionConsumer} and {@link GroupConsumer} share. */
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

  /** Sets the maximum size of one fetch, in bytes. The default is 1 MiB. */
  public B fetchBytes(int bytes) {
    fetchBytes = Require.positive("fetchBytes", bytes);
    return self();
  }

  /** Sets the maximum number of bytes to prefetch across all partitions. The default is 32 MiB. */
  public B bufferBytes(long bytes) {
    bufferBytes = Require.range("bufferBytes", bytes, 1, Long.MAX_VALUE);
    return self();
  }

  /**
   * Sets where to continue when an offset is out of range. Null stops the partition. The default is
   * the earliest message for a group consumer, and null otherwise.
   */
  public B reset(@Nullable Position position) {
    if (position instanceof Position.Offset) {
      throw new IllegalArgumentException("reset must be EARLIEST, LATEST or a time, not an offset");
    }
    reset = position;
    return self();
  }

  /**
   * Sets whether to skip messages that are corrupt on the broker's disk instead of stopping the
   * partition.
   */
  public B skipDamaged(boolean skip) {
    skipDamaged = skip;
    return self();
  }

  /**
   * Sets whether the broker also pushes a partition's backlog, which lets one busy partition fill
   * the buffer. By default, the consumer fetches backlogs in turn, and only new messages are
   * pushed.
   */
  public B push(boolean push) {
    this.push = push;
    return self();
  }

  ReadSettings readSettings() {
    return new ReadSettings(fetchBytes, bufferBytes, reset, skipDamaged, push);
  }
}
