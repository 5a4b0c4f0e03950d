package io.pulsemq.consumer;

import io.pulsemq.Partition;
import java.util.Set;

/**
 * Hears of a member's partitions, on a thread of the member. No records are handed out meanwhile.
 */
public interface RebalanceListener {
  /** Nothing of these has been returned yet: the moment to seek or pause. */
  default void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {}

  /** These go to another member. What is marked as processed on return is committed first. */
  default void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {}

  /** These may be another member's already, and nothing more is committed for them. */
  default void onLost(GroupConsumer consumer, Set<Partition> partitions) {}
}
