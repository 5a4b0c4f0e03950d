package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;

/** An error in one partition. Keep polling: if it ends the consumer, the next poll says so. */
public final class PartitionException extends MqException {
  private static final long serialVersionUID = 1;

  private final transient Partition partition;
  private final boolean stopped;

  /** Creates the exception. Only the consumers need to call this. */
  public PartitionException(Partition partition, MqException failure, boolean stopped) {
    super(describe(failure, stopped) + partition, failure);
    this.partition = partition;
    this.stopped = stopped;
  }

  private static String describe(MqException failure, boolean stopped) {
    if (!stopped) {
      return "continuing to read ";
    }
    return failure.temporary() ? "temporarily stopped reading " : "stopped reading ";
  }

  /** Returns whether the error is permanent, and neither a seek nor a new assignment can help. */
  boolean endsMember() {
    return switch (code()) {
      case OFFSET_OUT_OF_RANGE, LOG_TRUNCATED, CORRUPT_RECORD, CORRUPT_BATCH -> false;
      default -> stopped && !temporary() && !topicIsGone();
    };
  }

  /** Returns whether the topic was deleted. A group resumes by itself if it is recreated. */
  boolean topicIsGone() {
    return code() == Code.UNKNOWN_TOPIC || code() == Code.INVALID_PARTITION;
  }

  /** Returns the affected partition. */
  public Partition partition() {
    return partition;
  }

  /**
   * Returns true if the partition is stopped, or false if reading continues at another offset. A
   * stopped partition resumes by itself if the error is {@link #temporary}, or if its group assigns
   * it again, as after its topic is recreated. Otherwise, it waits for a seek.
   */
  public boolean stopped() {
    return stopped;
  }
}
