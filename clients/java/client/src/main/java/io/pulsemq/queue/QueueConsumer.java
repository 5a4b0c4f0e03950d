package io.pulsemq.queue;

import io.pulsemq.Handler;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Position;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.GroupKind;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/**
 * A member of a queue group: each record is leased to one member and settled on its own, at least
 * once and in no order. Thread-safe; any number of threads may poll.
 */
public final class QueueConsumer implements Iterable<QueueMessage>, AutoCloseable {
  private static final Logger LOG = System.getLogger(QueueConsumer.class.getName());

  private final Cluster cluster;
  private final Settings settings;
  private final QueueMember member;
  private final Membership membership;
  private final ThreadLocal<List<QueueMessage>> loopAtHand = ThreadLocal.withInitial(List::of);

  /** A prefetch of 0 follows the pace of the application; an ack timeout of 0 is the topic's. */
  record Settings(
      Membership.Settings membership,
      Position start,
      int concurrency,
      int prefetch,
      Duration ackTimeout,
      Duration handleTimeout) {}

  private QueueConsumer(Cluster cluster, Settings settings) {
    this.cluster = cluster;
    this.settings = settings;
    member = new QueueMember(cluster, settings);
    membership = new Membership(cluster, settings.membership, member);
    cluster.register(this, deadline -> close(deadline, false));
    member.start();
  }

  /** The group's name. */
  public String group() {
    return settings.membership.group();
  }

  /**
   * Waits for at least one message and returns up to {@code max}; none when the time has run out.
   * The caller settles each.
   *
   * @throws PartitionException if something has happened to one partition; the others go on
   * @throws MqException if the membership has ended; every later poll throws it too
   */
  public List<QueueMessage> poll(int max, Duration timeout) {
    List<QueueMessage> messages =
        member.inbox.poll(Require.positive("max", max), Deadline.after(timeout));
    messages.forEach(
        message -> cluster.settings().interceptor().onReceive(message.record(), group()));
    return messages;
  }

  /**
   * Waits for one message after the other. Asking for the next acknowledges one that is not
   * settled; the one at which this thread's last loop was left comes again.
   */
  @Override
  public Iterator<QueueMessage> iterator() {
    loopAtHand.get().forEach(message -> message.nack(Duration.ZERO, "the loop was left"));
    List<QueueMessage> atHand = new ArrayList<>();
    loopAtHand.set(atHand);
    return new PollingIterator<>(
        (max, timeout) -> {
          atHand.forEach(QueueMessage::ack);
          atHand.clear();
          atHand.addAll(poll(max, timeout));
          return atHand;
        });
  }

  /**
   * Handles messages on as many threads as the concurrency says, until the consumer is closed. One
   * that the handler has not settled is acknowledged if it returns, and comes again if it throws.
   *
   * @throws MqException if the membership ends or a partition stops; the consumer is closed then
   */
  public void handle(Handler<QueueMessage> handler) {
    Executor thread = task -> Loop.threads("handler-" + group()).newThread(task).start();
    var workers = new CompletableFuture<?>[settings.concurrency];
    Arrays.setAll(workers, i -> CompletableFuture.runAsync(() -> work(handler), thread));
    try {
      Deadline.never().await(CompletableFuture.anyOf(workers));
    } finally {
      close();
    }
  }

  private void work(Handler<QueueMessage> handler) {
    while (true) {
      try {
        forEach(message -> process(message, handler));
        return;
      } catch (PartitionException e) {
        if (e.stopped()) {
          throw e;
        }
        LOG.log(Level.WARNING, e.getMessage());
      }
    }
  }

  private void process(QueueMessage message, Handler<QueueMessage> handler) {
    try {
      cluster
          .settings()
          .interceptor()
          .onProcess(message.record(), group(), () -> handler.handle(message));
    } catch (Exception e) {
      LOG.log(Level.WARNING, "the handler failed for " + message, e);
      message.nack(Duration.ZERO, e.toString());
    } catch (Error e) {
      message.nack(Duration.ZERO, e.toString());
      throw e;
    }
  }

  /** Leases nothing more, and gives back what was not begun. */
  public void pause() {
    member.pause(true);
  }

  /** Leases again. */
  public void resume() {
    member.pause(false);
  }

  /** Closes within 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /** Gives back what was not begun, waits for what other threads work on, settles and leaves. */
  public void close(Duration timeout) {
    close(Deadline.after(timeout), true);
  }

  private void close(Deadline deadline, boolean waitForApplication) {
    member.drain(deadline, waitForApplication);
    membership.leave(false, deadline);
    cluster.unregister(this);
  }

  static MqException closedError() {
    return new MqException(Kind.CLOSED, "the consumer is closed");
  }

  /** The settings of a member. */
  public static final class Builder {
    private final Cluster cluster;
    private final String group;
    private List<String> topics = List.of();
    private String pattern = "";
    private Position start = Position.EARLIEST;
    private int concurrency = 1;
    private int prefetch;
    private Duration sessionTimeout = Duration.ofSeconds(30);
    private Duration ackTimeout = Duration.ZERO;
    private Duration handleTimeout = Duration.ofHours(1);

    /** Applications call {@link io.pulsemq.MqClient#newQueueConsumer}. */
    public Builder(Cluster cluster, String group) {
      this.cluster = cluster;
      this.group = group;
    }

    /** What to work through. A topic that does not exist yet is picked up when it does. */
    public Builder topics(String... names) {
      topics = List.of(names);
      return this;
    }

    /** Also the topics whose whole name matches this expression, in RE2's syntax. */
    public Builder pattern(String expression) {
      pattern = expression;
      return this;
    }

    /** Where a new group begins; the earliest record by default. */
    public Builder start(Position position) {
      start = position;
      return this;
    }

    /** How many messages are worked on at a time; 1 by default. */
    public Builder concurrency(int count) {
      concurrency = Require.positive("concurrency", count);
      return this;
    }

    /**
     * Fixes how many messages a broker leases before any is settled; by default it follows the
     * pace.
     */
    public Builder prefetch(int count) {
      prefetch = Require.positive("prefetch", count);
      return this;
    }

    /** The silence after which the member is removed; 30 seconds by default. */
    public Builder sessionTimeout(Duration timeout) {
      sessionTimeout = Membership.checkSessionTimeout(timeout);
      return this;
    }

    /** How long a lease lasts; the topic's {@code queue.ack.timeout.ms} by default. */
    public Builder ackTimeout(Duration timeout) {
      ackTimeout = QueueMessage.checkLease("ackTimeout", timeout);
      return this;
    }

    /** For how long the lease of a message is extended; 1 hour by default. */
    public Builder handleTimeout(Duration timeout) {
      handleTimeout = Require.positive("handleTimeout", timeout);
      return this;
    }

    /** Makes the member, which joins in the background. */
    public QueueConsumer build() {
      var membership =
          new Membership.Settings(
              group, GroupKind.QUEUE, topics, pattern, "", sessionTimeout, Duration.ofMinutes(1));
      return new QueueConsumer(
          cluster,
          new Settings(membership, start, concurrency, prefetch, ackTimeout, handleTimeout));
    }
  }
}
