package io.pulsemq.queue;

import io.pulsemq.protocol.Settlement;
import java.time.Duration;

/** For internal use by listener containers. Applications call {@link QueueMessage#ack}. */
public final class AutomaticAcks {
  private AutomaticAcks() {}

  /** Acknowledges a job. Nobody waits for the result, so the broker may defer the write. */
  public static void ack(QueueMessage job) {
    job.inbox.settle(job, Settlement.ACK, Duration.ZERO, "", true);
  }

  /** Notes that a job's listener has returned, so that the next job doesn't wait for its sends. */
  public static void awaitSends(QueueMessage job) {
    job.inbox.awaitSends(job);
  }
}
