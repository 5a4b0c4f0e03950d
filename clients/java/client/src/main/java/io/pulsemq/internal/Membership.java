package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.protocol.AssignedPartition;
import io.pulsemq.protocol.AssignedTopic;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.DescribeTopicRequest;
import io.pulsemq.protocol.DescribeTopicResponse;
import io.pulsemq.protocol.GroupAssignment;
import io.pulsemq.protocol.HeartbeatRequest;
import io.pulsemq.protocol.HeartbeatResponse;
import io.pulsemq.protocol.JoinGroupRequest;
import io.pulsemq.protocol.JoinGroupResponse;
import io.pulsemq.protocol.LeaveGroupRequest;
import io.pulsemq.protocol.LeaveGroupResponse;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** Keeps a member in its group: joins and sends heartbeats, on a thread of its own. */
public final class Membership {
  /** The time for committing, settling or leaving when the deadline of a close has passed. */
  public static final Duration GRACE = Duration.ofSeconds(1);

  private static final Logger LOG = ClientLogger.of(Membership.class);
  private static final long WAIT_MILLIS_MAX = 5000;

  private final Cluster cluster;
  private final Settings settings;
  private final Listener listener;
  private final Thread thread;
  private final Backoff backoff = Backoff.reconnect();
  private volatile @Nullable Session session;
  private volatile @Nullable MqException temporaryFailure;

  /** Whether the member outlasts temporary errors, as it always does once it has joined. */
  private volatile boolean persistent;

  /** What a member joins with. It may outlast a temporary error of its first join. */
  public record Settings(
      String group,
      int kind,
      List<String> topics,
      String pattern,
      String instanceId,
      Duration sessionTimeout,
      Duration rebalanceTimeout,
      boolean retryFirstJoin) {
    /** Refuses a member that would read nothing. */
    public Settings {
      if (topics.isEmpty() && pattern.isEmpty()) {
        throw new IllegalArgumentException(
            "a consumer in group '" + group + "' needs at least one topic or a pattern");
      }
    }
  }

  /** Each check for a missing topic is a request. The broker logs those further down a list. */
  private static final int CHECKED_TOPICS_MAX = 100;

  /** The right to read a partition. */
  public record Ownership(Partition partition, UUID topicId, long epoch) {}

  /** What a member may read; it runs {@code applied} when it has given up everything else. */
  public record Assignment(String memberId, Set<Ownership> partitions, Runnable applied) {}

  /** Called on the heartbeat's thread, which it must not hold up. */
  public interface Listener {
    /** Runs before each attempt to join. Unlike the other methods, it may block or fail. */
    default void joining() {}

    /** There is a new assignment. */
    void assigned(Assignment assignment);

    /** The broker keeps the member until this deadline at least. */
    void renewed(Deadline sessionEnd);

    /** A temporary error has occurred, and the member keeps trying. */
    void interrupted(MqException failure);

    /** The member was removed, and joins anew. */
    void removed();

    /** The member has failed permanently. Its owner must call {@link Membership#leave}. */
    void failed(MqException failure);
  }

  /** One membership, from JOIN_GROUP until the member is removed. */
  private static final class Session {
    final String memberId = UUID.randomUUID().toString();
    volatile CompletableFuture<JoinGroupResponse> joined = new CompletableFuture<>();
    volatile long applied = -1;
    long announced = -1;

    synchronized void apply(long version) {
      applied = version;
      notifyAll();
    }
  }

  /** Starts to join. A member that has joined before also retries after a temporary error. */
  public Membership(Cluster cluster, Settings settings, Listener listener, boolean joinedBefore) {
    persistent = joinedBefore || settings.retryFirstJoin;
    this.cluster = cluster;
    this.settings = settings;
    this.listener = listener;
    // Heartbeats need metadata too. Closing the third lane would end other workers' leases.
    cluster.fitKeepalive(Lane.GROUP, settings.sessionTimeout);
    cluster.fitKeepalive(Lane.PRODUCE, settings.sessionTimeout);
    thread = Loop.threads("heartbeat-" + settings.group).newThread(this::run);
    thread.start();
  }

  /** Returns a session timeout that brokers take. */
  public static Duration checkSessionTimeout(Duration timeout) {
    return Require.within(
        "sessionTimeout", timeout, Duration.ofMillis(500), Duration.ofMinutes(30));
  }

  /** Returns the reported error that the member is still retrying, or null. */
  public @Nullable MqException temporaryFailure() {
    return temporaryFailure;
  }

  private void run() {
    Backoff rejoin = Backoff.reconnect();
    LeaveGroupRequest former = null;
    try {
      while (true) {
        Session current = new Session();
        try {
          JoinGroupResponse joined = join(current);
          rejoin.reset();
          if (former != null) {
            // A coordinator that was down would reserve its partitions for another session.
            cluster.callCoordinator(
                settings.group,
                new Call<>(Command.LEAVE_GROUP, former::write, LeaveGroupResponse::read));
          }
          former =
              new LeaveGroupRequest(
                  settings.group,
                  current.memberId,
                  settings.instanceId,
                  joined.memberEpoch(),
                  false);
          settings.topics.stream().limit(CHECKED_TOPICS_MAX).forEach(this::warnIfMissing);
          announce(current, joined.assignment());
          beat(current, joined.memberEpoch());
        } catch (MqException e) {
          if (e.kind() != Kind.TIMEOUT
              && e.code() != Code.UNKNOWN_MEMBER
              && e.code() != Code.UNKNOWN_GROUP) {
            throw e;
          }
          if (e.kind() != Kind.TIMEOUT) {
            former = null;
          }
          LOG.log(Level.WARNING, "{1}; rejoining group {0}", settings.group, e.getMessage());
          listener.removed();
          Deadline.after(rejoin.next(e)).sleep();
        }
      }
    } catch (RuntimeException | Error e) {
      MqException failure = Loop.unwrap(e);
      temporaryFailure = null;
      if (failure.kind() != Kind.INTERRUPTED) {
        listener.failed(failure);
      }
    }
  }

  /** The broker waits for a topic to be created, but its name may be misspelled. */
  private void warnIfMissing(String topic) {
    // Unlike METADATA, this request never creates the topic.
    var request = new DescribeTopicRequest(topic, Topic.NO_ID);
    cluster
        .callAny(new Call<>(Command.DESCRIBE_TOPIC, request::write, DescribeTopicResponse::read))
        .whenCompleteAsync(
            (found, error) -> {
              if (error != null && Loop.unwrap(error).code() == Code.UNKNOWN_TOPIC) {
                String text = "topic '%s' does not exist; group '%s' is waiting for it";
                LOG.log(Level.WARNING, text.formatted(topic, settings.group));
              }
            });
  }

  /** Repeats under the same id: the broker may have heard a request that it did not answer. */
  private JoinGroupResponse join(Session current) {
    var request =
        new JoinGroupRequest(
            settings.group,
            settings.kind,
            current.memberId,
            settings.instanceId,
            cluster.settings().name(),
            settings.sessionTimeout.toMillis(),
            settings.rebalanceTimeout.toMillis(),
            settings.topics,
            settings.pattern);
    var call = new Call<>(Command.JOIN_GROUP, request::write, JoinGroupResponse::read);
    while (true) {
      try {
        listener.joining();
        Deadline sessionEnd = Deadline.after(settings.sessionTimeout);
        current.joined = cluster.callCoordinator(settings.group, call);
        session = current;
        JoinGroupResponse joined = Deadline.never().await(current.joined);
        succeeded(sessionEnd);
        return joined;
      } catch (MqException e) {
        if (e.kind() == Kind.CONNECTION) {
          warn(e);
        }
        pause(e, Deadline.never());
      }
    }
  }

  /** Ends only by throwing; with TIMEOUT when the coordinator was silent for the whole session. */
  private void beat(Session current, long epoch) {
    long interval = Math.min(WAIT_MILLIS_MAX, settings.sessionTimeout.toMillis() / 4);
    Deadline expiry = Deadline.after(settings.sessionTimeout);
    long wait = interval;
    while (true) {
      // While an assignment is not applied the broker answers at once, so the waiting is done here.
      Deadline.after(Duration.ofMillis(wait))
          .await(current, () -> current.applied == current.announced);
      var request =
          new HeartbeatRequest(
              settings.group, current.memberId, settings.instanceId, epoch, current.applied, wait);
      var call = new Call<>(Command.HEARTBEAT, request::write, HeartbeatResponse::read, wait);
      try {
        // This counts from the request, because a suspended process reads the response late.
        Deadline sessionEnd = Deadline.after(settings.sessionTimeout);
        HeartbeatResponse answer = expiry.await(cluster.callCoordinator(settings.group, call));
        expiry = Deadline.after(settings.sessionTimeout);
        wait = interval;
        succeeded(sessionEnd);
        announce(current, answer.assignment());
      } catch (MqException e) {
        wait = 0;
        pause(e, expiry);
      }
    }
  }

  private void succeeded(Deadline sessionEnd) {
    persistent = true;
    temporaryFailure = null;
    backoff.reset();
    listener.renewed(sessionEnd);
  }

  private void warn(MqException failure) {
    backoff.warn("requests for group '" + settings.group + "'", failure);
  }

  private void report(MqException failure) {
    warn(failure);
    MqException last = temporaryFailure;
    if (last == null || last.code() != failure.code()) {
      var error = new MqException("still trying to use group '" + settings.group + "'", failure);
      temporaryFailure = error;
      listener.interrupted(error);
    }
  }

  private void pause(MqException failure, Deadline expiry) {
    if (!cluster.shouldRetry(failure)) {
      if (!failure.temporary() || !persistent || !cluster.hasConnected()) {
        throw failure;
      }
      report(failure);
    } else if (!failure.retriable()) {
      warn(failure);
    }
    expiry.sleep(cluster.metadata().recover(cluster.coordinator(settings.group), failure, backoff));
    if (expiry.passed()) {
      throw new MqException(Kind.TIMEOUT, "the group session expired", failure);
    }
  }

  private void announce(Session current, @Nullable GroupAssignment assignment) {
    if (assignment == null || assignment.version() == current.announced) {
      return;
    }
    current.announced = assignment.version();
    listener.assigned(
        new Assignment(
            current.memberId, partitions(assignment), () -> current.apply(assignment.version())));
  }

  /** The partitions of an assignment, in its order. */
  public static Set<Ownership> partitions(GroupAssignment assignment) {
    Set<Ownership> owned = new LinkedHashSet<>();
    for (AssignedTopic topic : assignment.topics()) {
      for (AssignedPartition each : topic.partitions()) {
        owned.add(
            new Ownership(
                new Partition(topic.name(), (int) each.partition()),
                topic.topicId(),
                each.ownerEpoch()));
      }
    }
    return owned;
  }

  /** Stops the heartbeats and leaves. A static member that is returning keeps its partitions. */
  public synchronized void leave(boolean returning, Deadline deadline) {
    thread.interrupt();
    boolean interrupted = Thread.interrupted();
    try {
      thread.join();
      Session current = session;
      session = null;
      if (current == null) {
        return;
      }
      // After the session timeout the member is gone anyway.
      Deadline limit =
          deadline
              .atMost(settings.sessionTimeout)
              .atMost(cluster.settings().connectTimeout())
              .atLeast(GRACE);
      var request =
          new LeaveGroupRequest(
              settings.group,
              current.memberId,
              settings.instanceId,
              limit.await(current.joined).memberEpoch(),
              returning);
      cluster.retryCoordinator(
          settings.group,
          limit,
          new Call<>(Command.LEAVE_GROUP, request::write, LeaveGroupResponse::read));
    } catch (InterruptedException e) {
      interrupted = true;
    } catch (MqException e) {
      LOG.log(Level.DEBUG, "{1}; cannot leave group {0}", settings.group, e.getMessage());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
