package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;

/** Something has happened to one partition. The consumer is intact: poll again. */
public final class PartitionException extends MqException {
  private static final long serialVersionUID = 1;

  private final transient Partition partition;
  private final boolean stopped;

  /** Made by the consumers. */
  public PartitionException(Partition partition, MqException failure, boolean stopped) {
    super(partition + (stopped ? " is not read any more" : " is read on"), failure);
    this.partition = partition;
    this.stopped = stopped;
  }

  /** Which one. */
  public Partition partition() {
    return partition;
  }

  /** Whether reading it has stopped until a seek; else it goes on at another offset. */
  public boolean stopped() {
    return stopped;
  }
}
