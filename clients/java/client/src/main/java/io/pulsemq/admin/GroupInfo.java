package io.pulsemq.admin;

import io.pulsemq.Partition;
import java.util.List;

/** A stream group or a queue group. It is rebalancing while partitions move between members. */
public record GroupInfo(String name, boolean queue, boolean rebalancing, List<Member> members) {
  /** A member and its partitions. The instance id is empty unless it is static. */
  public record Member(
      String id, String instanceId, String clientName, String host, List<Partition> partitions) {}
}
