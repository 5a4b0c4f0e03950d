package io.pulsemq.reply;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.admin.Admin;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/** Chooses the partition for a requester's replies, and the offset to read it from. */
final class ReplyPartition {
  /** How far a responder's clock may lag for its reply to an early request to be found. */
  private static final Duration CLOCK_SKEW_MAX = Duration.ofMinutes(5);

  final String topic;
  private final Admin admin;
  private @Nullable Start chosen;

  /** A partition, and a position that comes before every reply. */
  record Start(Partition partition, Position position) {}

  ReplyPartition(Admin admin, String topic) {
    this.admin = admin;
    this.topic = topic;
  }

  /** Chooses the end of a random partition, unless a request came first. This method blocks. */
  Start lookUp() {
    List<Partition> partitions = admin.partitions(topic);
    Partition partition = partitions.get(ThreadLocalRandom.current().nextInt(partitions.size()));
    Position end = Position.offset(admin.offset(partition, Position.LATEST));
    synchronized (this) {
      if (chosen == null) {
        chosen = new Start(partition, end);
      }
      return chosen;
    }
  }

  /** Forgets the choice after the reader has failed, because the topic may have been recreated. */
  synchronized void reset() {
    chosen = null;
  }

  /**
   * Returns the partition number for a request. A request that comes before the lookup has finished
   * chooses partition 0, which every topic has.
   */
  synchronized int number() {
    if (chosen == null) {
      Instant earlier = Instant.now().minus(CLOCK_SKEW_MAX);
      chosen = new Start(new Partition(topic, 0), Position.time(earlier));
    }
    return chosen.partition.number();
  }
}
