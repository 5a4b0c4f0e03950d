package io.pulsemq.queue;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Membership;
import io.pulsemq.protocol.GroupKind;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;

/** For internal use. Applications call {@link io.pulsemq.admin.Admin#createQueue}. */
public final class GroupStarter {
  private static final Duration CHECK_INTERVAL = Duration.ofMillis(20);
  private static final Duration SESSION = Duration.ofSeconds(30);

  private GroupStarter() {}

  /** Joins a queue group without leasing a job, and leaves once {@code started} is true. */
  public static void start(
      Cluster cluster, String group, String topic, Deadline deadline, BooleanSupplier started) {
    var joining =
        new Membership.Settings(
            group, GroupKind.QUEUE, List.of(topic), "", "", SESSION, SESSION, false);
    // With a concurrency of 0 and no poll, the member never asks for a job.
    var member =
        new QueueMember(
            cluster,
            new QueueConsumer.Settings(
                joining, Position.EARLIEST, 0, 0, Duration.ZERO, SESSION, false));
    var membership = new Membership(cluster, joining, member, false);
    member.start();
    try {
      while (!started.getAsBoolean()) {
        member.inbox.throwFailure();
        if (deadline.passed()) {
          throw new MqException(
              Kind.TIMEOUT, "timed out starting queue group '" + group + "': repeat the call");
        }
        Deadline.after(CHECK_INTERVAL).sleep();
      }
    } finally {
      member.drain(deadline, false);
      membership.leave(false, deadline);
    }
  }
}
