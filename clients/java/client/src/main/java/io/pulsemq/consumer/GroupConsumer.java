package io.pulsemq.consumer;

import io.pulsemq.Handler;
import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.JvmExit;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.GroupKind;
import java.time.Duration;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * A consumer in a consumer group. Each partition is read by one consumer, in order, with
 * at-least-once delivery.
 *
 * <p>A message is finished when its {@linkplain #handle handler} succeeds, or when you {@link #ack}
 * it. Each partition is committed in the background, up to its first unfinished message. Polling
 * and closing finish nothing.
 *
 * <p>Only one thread may poll at a time. All other methods are thread-safe. Seeking or pausing an
 * unassigned partition does nothing, because a rebalance can move a partition at any time.
 */
public class GroupConsumer implements Iterable<ConsumerRecord>, AutoCloseable {
  final Cluster cluster;
  final Settings settings;
  final Fetcher fetcher;
  final GroupOffsets offsets;
  final Handout handout;
  final StreamMember member;

  record Settings(
      Membership.Settings membership,
      Position start,
      Duration pollInterval,
      Duration commitInterval,
      boolean autoMark,
      int concurrency,
      RebalanceListener listener) {}

  private GroupConsumer(Cluster cluster, Settings settings, ReadBuilder.ReadSettings reading) {
    this.cluster = cluster;
    this.settings = settings;
    fetcher = new Fetcher(cluster, reading);
    offsets = new GroupOffsets(cluster, group(), fetcher);
    fetcher.onGap(offsets::noteGap);
    handout = new Handout(fetcher, offsets, settings);
    member = new StreamMember(this);
    cluster.register(this, deadline -> member.close(deadline, false));
    member.start();
  }

  /** Returns the group name. */
  public String group() {
    return settings.membership.group();
  }

  /** Returns the consumer's {@linkplain Builder#rebalanceTimeout rebalance timeout}. */
  public Duration rebalanceTimeout() {
    return settings.membership.rebalanceTimeout();
  }

  /** Returns the consumer's {@linkplain Builder#pollInterval poll interval}. */
  public Duration pollInterval() {
    return settings.pollInterval;
  }

  /** Returns the partitions currently assigned to this consumer. */
  public Set<Partition> assignment() {
    return offsets.where(progress -> !progress.lost && !offsets.released);
  }

  /**
   * Waits for at least one message and returns up to {@code max}. The list is empty if the timeout
   * expires. The first poll returns up to 100 messages, and later ones grow to as many as you
   * process in a quarter of the poll interval.
   *
   * <p>Ack every message before the next poll. Otherwise that poll fails with {@code UNFINISHED},
   * and the one after it returns the message again. To ack later, see {@link Builder#autoMark}.
   *
   * @throws PartitionException if one partition failed; the others are still being read. If
   *     retention has deleted unread messages, the offset after the gap is committed first, unless
   *     an earlier message is unfinished.
   * @throws MqException if the group rejected the consumer; unless the error is {@linkplain
   *     MqException#temporary temporary}, the consumer has left and every later poll also throws
   */
  public List<ConsumerRecord> poll(int max, Duration timeout) {
    return read(Require.positive("max", max), timeout, false);
  }

  private List<ConsumerRecord> read(int max, Duration timeout, boolean byLoop) {
    if (handout.activity.absentFor(settings.pollInterval)) {
      handout.activity.touch();
      member.wake();
    }
    List<ConsumerRecord> records;
    try {
      records = handout.poll(max, Deadline.after(timeout), byLoop);
    } catch (PartitionException e) {
      partitionFailed(e);
      throw e;
    }
    received(records);
    return records;
  }

  void partitionFailed(PartitionException error) {
    if (!error.stopped()) {
      member.commitSkipped(error.partition());
    } else if (error.endsMember()) {
      member.end(error);
    }
  }

  void received(List<ConsumerRecord> records) {
    records.forEach(record -> cluster.settings().interceptor().onReceive(record, group()));
  }

  /**
   * Returns an iterator that waits for each message until the consumer is closed. Each step is a
   * {@link #poll} of one message, so ack it before you advance. If the previous loop exited early,
   * its last message is redelivered unless it was acked.
   */
  @Override
  public Iterator<ConsumerRecord> iterator() {
    handout.endIteration();
    return new PollingIterator<>((max, timeout) -> read(max, timeout, true));
  }

  /** Works like a {@code for} loop. If the action throws, its unacked message is redelivered. */
  @Override
  public void forEach(Consumer<? super ConsumerRecord> action) {
    Objects.requireNonNull(action, "action");
    for (ConsumerRecord record : this) {
      try {
        action.accept(record);
      } catch (Throwable e) {
        handout.endIteration();
        throw e;
      }
    }
  }

  /**
   * Calls the handler for each message until the consumer is closed or the handler throws. It works
   * like {@link #handleBatches} with batches of one message.
   */
  public void handle(Handler<ConsumerRecord> handler) throws Exception {
    handleBatches(1, batch -> process(batch.getFirst(), handler));
  }

  private void process(ConsumerRecord record, Handler<ConsumerRecord> handler) throws Exception {
    cluster.settings().interceptor().onProcess(record, group(), () -> handler.handle(record));
  }

  /**
   * Works like {@link #handle(Handler)}, and passes each message's value as the given type.
   *
   * @throws io.pulsemq.serialization.DeserializationException if a value is null or does not match
   *     the type; that message is not committed
   */
  public <T> void handle(Class<T> type, Handler<? super T> handler) throws Exception {
    handle(record -> handler.handle(cluster.settings().payloads().decode(record, type)));
  }

  /**
   * Calls the handler with up to {@code max} buffered messages of one partition, and blocks until
   * the consumer is closed. The handler runs on {@linkplain Builder#concurrency concurrency}
   * threads, with one call at a time for each partition.
   *
   * <p>A batch is finished when its handler has returned, and the messages that the handler sent
   * are stored. The next call doesn't wait for those sends. If one fails, the handler has failed,
   * unless it received the error before it returned.
   *
   * <p>If the handler fails, this method waits for the other calls and throws that exception. The
   * whole batch is redelivered. Interrupting the calling thread also ends the loop after the
   * running calls. A call is itself interrupted if its partition moves, a close times out or it
   * outlasts the poll interval. Temporary errors, skipped offsets and deleted topics are only
   * logged.
   *
   * <p>After a call has outlasted the poll interval, the consumer lets its other calls finish,
   * leaves the group, and rejoins if it has a free thread. That call's batch is redelivered even if
   * it is still running, but two such calls block their partition until one returns. An interrupt
   * doesn't end a socket read, so set timeouts on network calls.
   *
   * @throws MqException if the consumer has failed permanently, or a partition needs a seek
   * @throws IllegalStateException if another loop or a poll is running
   */
  public void handleBatches(int max, Handler<List<ConsumerRecord>> handler) throws Exception {
    new HandlerLoop(this, Require.positive("max", max), handler).run();
  }

  /**
   * Finishes one message. Acks may come in any order and from any thread, and never wait. An ack
   * does nothing if the message was already acked, or if its partition has moved or been rewound.
   * It doesn't wait for your sends, so join them first.
   */
  public void ack(ConsumerRecord record) {
    handout.ack(record, false);
  }

  /** Works like {@link #ack(ConsumerRecord)} for each of the messages. */
  public void ack(Collection<ConsumerRecord> records) {
    handout.ack(records);
  }

  /**
   * Works like {@link #ack(ConsumerRecord)}, and can also skip a message whose transaction was
   * aborted.
   */
  public void markProcessed(ConsumerRecord record) {
    handout.ack(record, true);
  }

  /**
   * Acks the messages of the last poll, commits, and waits for the commit to finish. It fails with
   * {@code UNFINISHED} if a message of an earlier poll is not acked, or if a handler calls it
   * before acking its own messages. It also fails for a partition whose transaction is open, or did
   * not commit since the last poll. In a rebalance listener, it acks nothing.
   *
   * <p>It first waits for the sends of the handlers that have returned, unless you call it from a
   * send's callback.
   *
   * <p>Java doesn't tell the consumer that a {@code for} loop has exited, so a commit after a
   * {@code break} or an exception acks the loop's current message. Don't commit in a {@code
   * finally} block, because {@link #close} stores your acks anyway. After {@link #forEach} has
   * thrown, a commit stores the acks, and then fails once with {@code UNFINISHED}.
   *
   * <p>It fails with {@code STALE_EPOCH} if a partition of the last poll has moved. After a close,
   * it still stores the offsets, unless another consumer has taken over or {@link
   * RebalanceListener#onRevoked} may have discarded the messages.
   *
   * <p>After a commit times out on an offline partition, later commits store the offsets of the
   * healthy partitions and report the timeout without waiting again.
   */
  public void commit() {
    handout.awaitReturnedCalls();
    boolean inListener = member.isCurrentThread();
    var covered = handout.beginCommit(!inListener);
    offsets.ackCollected();
    storeFinished();
    if (handout.lostUncommitted(covered)) {
      throw new MqException(
          Code.STALE_EPOCH, "a partition from the last poll was reassigned to another consumer");
    }
    Set<Partition> blocked = offsets.activeWhere(progress -> progress.acks.blocked());
    if (!blocked.isEmpty()) {
      throw new MqException(
          Code.INVALID_TRANSACTION_STATE,
          "cannot commit " + blocked + ": a transaction is open or did not commit");
    }
    if (!inListener) {
      handout.failIfLoopLeftOpen();
    }
  }

  /**
   * Commits up to each partition's first unfinished message, and waits for the commit. Like {@link
   * #commit}, it first waits for the sends of the handlers that have returned.
   */
  public void commitMarked() {
    handout.awaitReturnedCalls();
    storeFinished();
  }

  private void storeFinished() {
    handout.activity.touch();
    try {
      offsets.commitAndWait();
    } catch (MqException e) {
      member.wake();
      throw e;
    }
    Set<Partition> unstored = offsets.lostAfterClose();
    if (!unstored.isEmpty()) {
      throw new MqException(
          Code.STALE_EPOCH, "cannot commit " + unstored + ": the consumer closed and gave it up");
    }
  }

  /**
   * Moves the read position of a partition. Its unfinished messages no longer need an ack. The
   * committed offset never moves backward; use {@code Admin.seekGroup} for that.
   */
  public void seek(Partition partition, Position position) {
    handout.positions.seek(partition, fetcher.pin(partition, position));
  }

  /**
   * Makes later polls return the unprocessed remainder of the last poll again. Unlike a seek, this
   * keeps the prefetched messages. For each partition, the list must have every message from the
   * first unprocessed one to the end of that poll, in order.
   */
  public void putBack(List<ConsumerRecord> records) {
    records.stream()
        .collect(Collectors.groupingBy(ConsumerRecord::partition))
        .values()
        .forEach(handout.positions::putBack);
  }

  /**
   * Makes polls return the other partitions' buffered messages before this one's. Otherwise, polls
   * finish a stored batch first. {@link #handle} and {@link #handleBatches} do this for you.
   */
  public void endTurn(Partition partition) {
    fetcher.endTurn(partition);
  }

  /**
   * Stops returning messages from a partition until it is resumed or reassigned. Keep polling while
   * it is paused, or the consumer leaves the group.
   */
  public void pause(Partition partition) {
    setPaused(partition, true);
  }

  /** Resumes reading a paused partition. */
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

  /**
   * Returns whether a rebalance is waiting for the messages of the last poll. To let it proceed
   * sooner, pass the unprocessed messages to {@link #putBack}.
   */
  public boolean isRebalanceWaiting() {
    return handout.holdsRevoked();
  }

  /**
   * Returns the number of messages not yet polled, as of the brokers' latest responses. It is -1
   * until the consumer has joined its group and every assigned partition has responded.
   */
  public long lag() {
    return member.lag();
  }

  /** Returns a temporary error that still stops the consumer or one of its partitions, if any. */
  public Optional<MqException> temporaryFailure() {
    return member.temporaryFailure();
  }

  /** Closes the consumer, waiting up to 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /**
   * Waits for other threads to finish their current messages, then commits and leaves the group. If
   * the JVM is exiting, this also flushes all producers for up to 5 seconds.
   *
   * @throws MqException if the final commit failed; the consumer is closed anyway
   */
  public void close(Duration timeout) {
    Deadline deadline = Deadline.after(timeout);
    MqException failure = member.close(deadline, true);
    cluster.unregister(this);
    JvmExit.flushIfExiting(deadline);
    if (failure != null) {
      throw new MqException("the final commit failed for group '" + group() + "'", failure);
    }
  }

  /** A builder for {@link GroupConsumer}. */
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
    private int concurrency = 1;
    private boolean autoMark = true;
    private boolean retryFirstJoin;
    private RebalanceListener listener = new RebalanceListener() {};

    /**
     * Creates a builder for internal use. Applications call {@link
     * io.pulsemq.MqClient#newGroupConsumer}.
     */
    public Builder(Cluster cluster, String group) {
      super(Position.EARLIEST);
      this.cluster = cluster;
      this.group = group;
    }

    @Override
    Builder self() {
      return this;
    }

    /** Sets the topics to read. A topic that does not exist yet is picked up once it is created. */
    public Builder topics(String... names) {
      topics = List.of(names);
      return this;
    }

    /** Sets an RE2 regular expression. Topics whose whole name matches it are also read. */
    public Builder pattern(String expression) {
      pattern = expression;
      return this;
    }

    /**
     * Sets the instance ID for static membership. A consumer that restarts within the session
     * timeout keeps its partitions.
     */
    public Builder instanceId(String id) {
      instanceId = id;
      return this;
    }

    /**
     * Sets where to start when the group has no committed offset. The default is the earliest
     * message.
     */
    public Builder start(Position position) {
      start = position;
      return this;
    }

    /**
     * Sets how long the broker waits for a heartbeat before it removes the consumer from the group.
     * The default is 30 seconds.
     */
    public Builder sessionTimeout(Duration timeout) {
      sessionTimeout = Membership.checkSessionTimeout(timeout);
      return this;
    }

    /**
     * Sets how long the consumer has to hand over its partitions in a rebalance. The default is 1
     * minute.
     */
    public Builder rebalanceTimeout(Duration timeout) {
      rebalanceTimeout = Require.positive("rebalanceTimeout", timeout);
      return this;
    }

    /**
     * Sets how long the consumer can go without polling, acking or committing before it leaves the
     * group. It also limits how long a message can stay unfinished. The default is 5 minutes.
     */
    public Builder pollInterval(Duration interval) {
      pollInterval = Require.positive("pollInterval", interval);
      return this;
    }

    /**
     * Sets how many partitions {@code handle} and {@code handleBatches} process at a time. Each
     * partition's messages stay in order. The default is 1.
     */
    public Builder concurrency(int count) {
      concurrency = Require.positive("concurrency", count);
      return this;
    }

    /** Sets the interval between background commits. The default is 1 second. */
    public Builder commitInterval(Duration interval) {
      commitInterval = Require.positive("commitInterval", interval);
      return this;
    }

    /**
     * Pass false for manual mode, in which you can poll again before you ack, as with threads or a
     * bulk writer. A poll then fails with {@code UNFINISHED} only if a message has been unfinished
     * for the {@linkplain #pollInterval poll interval}. In manual mode, a handler's success is
     * committed only after you ack its message or call {@link GroupConsumer#commit}. If a
     * partition's collected messages have more than 16,384 gaps between them, you must commit.
     *
     * <p>A rebalance waits for the acks, unless you override {@link RebalanceListener#onRevoked}
     * and finish the messages there.
     */
    public Builder autoMark(boolean on) {
      autoMark = on;
      return this;
    }

    /**
     * Sets the listener for partition assignments. An exception from {@code onAssigned} ends the
     * consumer. Those from the other methods are logged.
     */
    public Builder listener(RebalanceListener listener) {
      this.listener = listener;
      return this;
    }

    /**
     * Sets whether the first attempt to join is retried after a {@linkplain MqException#temporary
     * temporary} error, such as a missing permission. By default, that error ends the consumer.
     */
    public Builder retryFirstJoin(boolean retry) {
      retryFirstJoin = retry;
      return this;
    }

    /** Creates the consumer, which joins the group in the background. */
    public GroupConsumer build() {
      var membership =
          new Membership.Settings(
              group,
              GroupKind.STREAM,
              topics,
              pattern,
              instanceId,
              sessionTimeout,
              rebalanceTimeout,
              retryFirstJoin);
      return new GroupConsumer(
          cluster,
          new Settings(
              membership, start, pollInterval, commitInterval, autoMark, concurrency, listener),
          readSettings());
    }
  }
}
