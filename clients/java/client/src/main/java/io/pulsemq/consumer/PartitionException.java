package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;

/** An error in one partition. The consumer is still usable, so keep polling. */
public final class PartitionException extends MqException {
  private static final long serialVersionUID = 1;

  private final transient Partition partition;
  private final boolean stopped;

  /** Creates the exception. Only the consumers need to call this. */
  public PartitionException(Partition partition, MqException failure, boolean stopped) {
    super((stopped ? "stopped reading " : "continuing to read ") + partition, failure);
    this.partition = partition;
    this.stopped = stopped;
  }

  /** Returns the affected partition. */
  public Partition partition() {
    return partition;
  }

  /**
   * Returns true if the partition is stopped until the next seek, or false if reading continues at
   * another offset.
   */
  public boolean stopped() {
    return stopped;
  }
}
