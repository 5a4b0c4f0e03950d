package io.pulsemq.consumer;

import io.pulsemq.Partition;
import java.util.Set;

/**
 * A listener for changes to a consumer's partitions. It runs on a background thread, and polls
 * return no messages while it runs.
 */
public interface RebalanceListener {
  /**
   * Called when partitions are assigned, before any of their messages are returned. This is the
   * place to seek or pause. If it throws, the consumer leaves its group without returning those
   * messages, and every poll throws an exception with that cause.
   */
  default void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {}

  /**
   * Called before partitions move to another consumer. Messages that are acked by the time it
   * returns are committed first. It is also called when the consumer closes, and a later commit of
   * other messages then fails.
   */
  default void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {}

  /**
   * Called when partitions may already belong to another consumer. No more offsets are committed
   * for them.
   */
  default void onLost(GroupConsumer consumer, Set<Partition> partitions) {}
}
