package io.pulsemq.admin;

import io.pulsemq.Partition;
import java.util.List;

/**
 * The state of a consumer group or queue group. A group is rebalancing while partitions move
 * between its consumers.
 */
public record GroupInfo(String name, boolean queue, boolean rebalancing, List<Member> members) {
  /**
   * A consumer and its assigned partitions. The instance ID is empty unless the consumer uses
   * static membership.
   */
  public record Member(
      String id, String instanceId, String clientName, String host, List<Partition> partitions) {}
}
