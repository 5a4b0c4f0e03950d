package io.pulsemq.consumer;

import io.pulsemq.Handler;
import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.GroupKind;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.Set;

/**
 * A member of a stream group: each partition is read by one member, in order, at least once.
 *
 * <p>A record counts as processed when the next poll begins, and is committed in the background.
 * Closing does not commit the record at hand; who polls on after a failure has to seek back to it,
 * as a new loop and {@link #handle} do. One thread polls; all other methods are for any thread.
 * Seeking or pausing a partition that the member does not have does nothing, since it may move at
 * any moment.
 */
public final class GroupConsumer implements Iterable<ConsumerRecord>, AutoCloseable {
  private final Cluster cluster;
  private final Settings settings;
  private final Fetcher fetcher;
  private final GroupOffsets offsets;
  private final Handout handout;
  private final StreamMember member;

  record Settings(
      Membership.Settings membership,
      Position start,
      Duration pollInterval,
      Duration commitInterval,
      boolean autoMark,
      RebalanceListener listener) {}

  private GroupConsumer(Cluster cluster, Settings settings, ReadBuilder.ReadSettings reading) {
    this.cluster = cluster;
    this.settings = settings;
    fetcher = new Fetcher(cluster, reading);
    offsets = new GroupOffsets(cluster, group(), fetcher);
    handout = new Handout(fetcher, offsets, settings.autoMark);
    member = new StreamMember(cluster, settings, this, fetcher, offsets, handout);
    cluster.register(this, deadline -> member.close(deadline, false));
    member.start();
  }

  /** The group's name. */
  public String group() {
    return settings.membership.group();
  }

  /** The partitions that the member has now. */
  public Set<Partition> assignment() {
    return offsets.where(progress -> !progress.lost);
  }

  /**
   * Waits for at least one record and returns up to {@code max}; none when the time has run out.
   *
   * @throws PartitionException if something has happened to one partition; the others go on
   * @throws MqException if the membership has ended; every later poll throws it too
   */
  public List<ConsumerRecord> poll(int max, Duration timeout) {
    if (handout.absentFor(settings.pollInterval)) {
      handout.touch();
      member.wake();
    }
    List<ConsumerRecord> records =
        handout.poll(Require.positive("max", max), Deadline.after(timeout));
    records.forEach(record -> cluster.settings().interceptor().onReceive(record, group()));
    return records;
  }

  /**
   * Waits for one record after the other, until the consumer is closed. The one at which the last
   * loop was left comes again, unless it was marked or committed.
   */
  @Override
  public Iterator<ConsumerRecord> iterator() {
    handout.takeBack();
    return new PollingIterator<>(this::poll);
  }

  /**
   * Handles records until the consumer is closed or the handler throws; that record comes again.
   */
  public void handle(Handler<ConsumerRecord> handler) throws Exception {
    for (ConsumerRecord record : this) {
      try {
        cluster.settings().interceptor().onProcess(record, group(), () -> handler.handle(record));
      } catch (Exception | Error e) {
        seek(record.partition(), Position.offset(record.offset()));
        handout.abandon();
        throw e;
      }
    }
  }

  /** Lets the next commit include this record, and all before it in its partition. */
  public void markProcessed(ConsumerRecord record) {
    handout.mark(record);
  }

  /** Commits every record that has been returned, and waits for it. */
  public void commit() {
    boolean owned = handout.markAll();
    commitMarked();
    if (!owned) {
      throw new MqException(
          Code.STALE_EPOCH, "records of the last poll have gone to another member");
    }
  }

  /** Commits what counts as processed, and waits for it. */
  public void commitMarked() {
    handout.touch();
    try {
      cluster.retry(
          cluster.coordinator(group()),
          Deadline.after(cluster.settings().requestTimeout()),
          offsets::commit);
    } catch (MqException e) {
      member.wake();
      throw e;
    }
  }

  /** Goes on elsewhere. What is committed does not go back: see {@code Admin.seekGroup}. */
  public void seek(Partition partition, Position position) {
    handout.seek(partition, fetcher.pin(partition, position));
  }

  /**
   * Returns nothing of a partition until it is resumed or assigned anew. Keep polling meanwhile.
   */
  public void pause(Partition partition) {
    setPaused(partition, true);
  }

  /** Goes on where the partition was paused. */
  public void resume(Partition partition) {
    setPaused(partition, false);
  }

  private void setPaused(Partition partition, boolean paused) {
    synchronized (fetcher) {
      if (fetcher.partitions().contains(partition)) {
        fetcher.pause(partition, paused);
      }
    }
  }

  /** The records that were not returned yet, as of the last answers of the brokers. */
  public long lag() {
    return fetcher.lag();
  }

  /** Closes within 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /**
   * Waits for the records that another thread has at hand, commits and leaves.
   *
   * @throws MqException if the last commit failed; the consumer is closed all the same
   */
  public void close(Duration timeout) {
    MqException failure = member.close(Deadline.after(timeout), true);
    cluster.unregister(this);
    if (failure != null) {
      throw new MqException("closing a member of group '" + group() + "'", failure);
    }
  }

  /** The settings of a member. */
  public static final class Builder extends ReadBuilder<Builder> {
    private final Cluster cluster;
    private final String group;
    private List<String> topics = List.of();
    private String pattern = "";
    private String instanceId = "";
    private Position start = Position.EARLIEST;
    private Duration sessionTimeout = Duration.ofSeconds(30);
    private Duration rebalanceTimeout = Duration.ofMinutes(1);
    private Duration pollInterval = Duration.ofMinutes(5);
    private Duration commitInterval = Duration.ofSeconds(1);
    private boolean autoMark = true;
    private RebalanceListener listener = new RebalanceListener() {};

    /** Applications call {@link io.pulsemq.MqClient#newGroupConsumer}. */
    public Builder(Cluster cluster, String group) {
      super(Position.EARLIEST);
      this.cluster = cluster;
      this.group = group;
    }

    @Override
    Builder self() {
      return this;
    }

    /** What to read. A topic that does not exist yet is picked up when it does. */
    public Builder topics(String... names) {
      topics = List.of(names);
      return this;
    }

    /** Also reads the topics whose whole name matches this expression, in RE2's syntax. */
    public Builder pattern(String expression) {
      pattern = expression;
      return this;
    }

    /** Makes the member static: restarted within the session timeout, it keeps its partitions. */
    public Builder instanceId(String id) {
      instanceId = id;
      return this;
    }

    /** Where to begin when the group has committed nothing; the earliest record by default. */
    public Builder start(Position position) {
      start = position;
      return this;
    }

    /** The silence after which the member is removed; 30 seconds by default. */
    public Builder sessionTimeout(Duration timeout) {
      sessionTimeout = Membership.checkSessionTimeout(timeout);
      return this;
    }

    /** The time in which the member gives partitions up; 1 minute by default. */
    public Builder rebalanceTimeout(Duration timeout) {
      rebalanceTimeout = Require.positive("rebalanceTimeout", timeout);
      return this;
    }

    /**
     * The member leaves when it neither polls, marks nor commits for so long; 5 minutes by default.
     */
    public Builder pollInterval(Duration interval) {
      pollInterval = Require.positive("pollInterval", interval);
      return this;
    }

    /** The time between commits in the background; 1 second by default. */
    public Builder commitInterval(Duration interval) {
      commitInterval = Require.positive("commitInterval", interval);
      return this;
    }

    /**
     * With false, only {@code markProcessed} and {@code commit} make records count as processed.
     */
    public Builder autoMark(boolean on) {
      autoMark = on;
      return this;
    }

    /** Who hears of partitions coming and going. If it throws, the membership ends. */
    public Builder listener(RebalanceListener listener) {
      this.listener = listener;
      return this;
    }

    /** Makes the member, which joins in the background. */
    public GroupConsumer build() {
      var membership =
          new Membership.Settings(
              group,
              GroupKind.STREAM,
              topics,
              pattern,
              instanceId,
              sessionTimeout,
              rebalanceTimeout);
      return new GroupConsumer(
          cluster,
          new Settings(membership, start, pollInterval, commitInterval, autoMark, listener),
          readSettings());
    }
  }
}
