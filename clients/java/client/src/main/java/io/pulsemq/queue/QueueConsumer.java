package io.pulsemq.queue;

import io.pulsemq.Handler;
import io.pulsemq.Interceptor;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Position;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Failures;
import io.pulsemq.internal.JvmExit;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.MemberEndedException;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.Require;
import io.pulsemq.producer.HandlerSends;
import io.pulsemq.protocol.GroupKind;
import io.pulsemq.serialization.DeserializationException;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * A worker in a queue group. Each job is leased to one worker and acknowledged individually.
 * Delivery is at least once, and unordered by default. Any number of threads can poll.
 */
public class QueueConsumer implements Iterable<QueueMessage>, AutoCloseable {
  private static final Logger LOG = ClientLogger.of(QueueConsumer.class);

  private final Cluster cluster;
  private final Settings settings;
  private final QueueMember member;
  private final Membership membership;
  private final ThreadLocal<List<QueueMessage>> loopAtHand = ThreadLocal.withInitial(List::of);

  /** The deadline of the application's close, which {@link #handle} must not shorten. */
  private volatile @Nullable Deadline closeBy;

  /** A prefetch of 0 follows the pace of the application; an ack timeout of 0 is the topic's. */
  record Settings(
      Membership.Settings membership,
      Position start,
      int concurrency,
      int prefetch,
      Duration ackTimeout,
      Duration handleTimeout,
      boolean releaseOnClose) {}

  private QueueConsumer(Cluster cluster, Settings settings) {
    this.cluster = cluster;
    this.settings = settings;
    member = new QueueMember(cluster, settings);
    membership = new Membership(cluster, settings.membership, member, false);
    member.fatalError.thenRunAsync(
        () -> membership.leave(false, Deadline.never()),
        task -> Loop.threads("leave-" + group()).newThread(task).start());
    cluster.register(this, deadline -> close(deadline, false));
    member.start();
  }

  /** Returns the group name. */
  public String group() {
    return settings.membership.group();
  }

  /**
   * Waits for at least one job and returns up to {@code max}. The list is empty if the timeout
   * expires. The caller must ack, nack, reject or release each job.
   *
   * @throws PartitionException if one partition failed; the others are still being read
   * @throws MqException if the group rejected the consumer; unless the error is {@linkplain
   *     MqException#temporary temporary}, the consumer has left and every later poll also throws
   */
  public List<QueueMessage> poll(int max, Duration timeout) {
    List<QueueMessage> messages =
        member.inbox.poll(Require.positive("max", max), Deadline.after(timeout));
    messages.forEach(
        message -> cluster.settings().interceptor().onReceive(message.record(), group()));
    return messages;
  }

  /**
   * Returns an iterator that waits for each job. Ack, nack, reject, release or snooze the job
   * before you advance. Otherwise the iterator nacks it, and throws {@code UNFINISHED}. If this
   * thread's previous loop exited early, that loop's last job is nacked. If the thread was
   * interrupted, an unsettled job is released.
   */
  @Override
  public Iterator<QueueMessage> iterator() {
    loopAtHand
        .get()
        .forEach(
            message ->
                member.inbox.finish(message, "the worker's loop exited before the job finished"));
    List<QueueMessage> atHand = new ArrayList<>();
    loopAtHand.set(atHand);
    return new PollingIterator<>(
        (max, timeout) -> {
          // A loop that restores the flag after an InterruptedException has not finished its job.
          if (Thread.currentThread().isInterrupted()) {
            atHand.forEach(member.inbox::releaseUnfinished);
          }
          if (!atHand.isEmpty()) {
            member.inbox.requireSettled(atHand.removeLast());
          }
          atHand.addAll(poll(max, timeout));
          atHand.forEach(message -> message.inLoop = true);
          return atHand;
        });
  }

  /**
   * Runs the handler on {@code concurrency} threads and blocks until the consumer is closed. A job
   * is acked when the handler returns and nacked when it throws, unless the handler already chose
   * an outcome. A handler that outlasts the {@linkplain Builder#handleTimeout handle timeout} is
   * interrupted when its lease runs out. An {@link Error} other than a stack overflow or a failed
   * assertion also closes the consumer, and this method throws.
   *
   * <p>The ack waits until the messages that the handler sent are stored, but the next job doesn't.
   * If a send fails, the job is nacked, unless the handler received the error before it returned.
   *
   * @throws MqException if the group or a partition has rejected the worker permanently; the
   *     consumer is then closed. Temporary errors are only logged.
   */
  public void handle(Handler<QueueMessage> handler) {
    Executor thread = task -> Loop.threads("handler-" + group()).newThread(task).start();
    var workers = new CompletableFuture<?>[settings.concurrency];
    Arrays.setAll(workers, i -> CompletableFuture.runAsync(() -> work(handler), thread));
    try {
      Deadline.never().await(CompletableFuture.anyOf(workers));
    } catch (MemberEndedException e) {
      // Only one thread gets a partition's own error, and it may not be the first to end.
      throw member.fatalError.join() instanceof PartitionException cause ? cause : e;
    } finally {
      close(Objects.requireNonNullElse(closeBy, Deadline.after(Deadline.CLOSE_TIMEOUT)), true);
    }
  }

  /**
   * Works like {@link #handle(Handler)}, and passes each job's value as the given type. A job that
   * cannot be deserialized is nacked. If its group has no dead-letter topic, it is snoozed on its
   * last attempt instead, so that it is never skipped.
   */
  public <T> void handle(Class<T> type, Handler<? super T> handler) {
    handle(job -> handler.handle(job.value(type)));
  }

  private void work(Handler<QueueMessage> handler) {
    while (true) {
      try {
        new PollingIterator<>(this::poll).forEachRemaining(message -> process(message, handler));
        return;
      } catch (MqException e) {
        if (e instanceof PartitionException notice && !notice.stopped()) {
          LOG.log(Level.WARNING, e.getMessage());
        } else if (!e.temporary()) { // The worker has logged a temporary error, and keeps trying.
          throw e;
        }
      }
    }
  }

  private void process(QueueMessage message, Handler<QueueMessage> handler) {
    message.inHandler = true;
    var sends = new HandlerSends();
    Interceptor interceptor = cluster.settings().interceptor();
    try {
      sends.collect(
          () -> interceptor.onProcess(message.record(), group(), () -> call(handler, message)));
    } catch (Throwable e) {
      Throwable failure = Failures.printable(e);
      if (e instanceof Error fatal
          && !(e instanceof StackOverflowError || e instanceof AssertionError)) {
        member.inbox.finish(message, Failures.reason(failure));
        throw fatal;
      }
      LOG.log(Level.WARNING, "the handler failed for " + message, failure);
      if (e instanceof DeserializationException && message.isLastAttempt()) {
        message.snoozeUnlessDeadLettered();
      }
      member.inbox.finish(message, Failures.reason(failure));
      return;
    } finally {
      // Handlers restore the flag after catching InterruptedException. It would stop the worker.
      Thread.interrupted();
    }
    if (sends.ended().isDone()) {
      finish(message, sends);
    } else {
      member.inbox.awaitSends(message);
      sends.ended().thenRun(() -> finish(message, sends));
    }
  }

  /** If the handler has settled its job, a failed send is left to its producer's flush or close. */
  private void finish(QueueMessage message, HandlerSends sends) {
    Throwable failure = sends.hasFailed() && !message.isSettled() ? sends.takeFailure() : null;
    member.inbox.finish(message, failure == null ? null : failure.toString());
  }

  private static void call(Handler<QueueMessage> handler, QueueMessage message) throws Exception {
    JobCall.run(
        List.of(message),
        () -> {
          handler.handle(message);
          return null;
        });
  }

  /** Stops leasing jobs and releases the prefetched ones. */
  public void pause() {
    member.pause(true);
  }

  /** Resumes leasing jobs. */
  public void resume() {
    member.pause(false);
  }

  /** Returns a temporary error that still stops the consumer or one of its partitions, if any. */
  public Optional<MqException> temporaryFailure() {
    return Optional.ofNullable(membership.temporaryFailure()).or(member::temporaryFailure);
  }

  /** Closes the consumer, waiting up to 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /**
   * Releases the prefetched jobs, waits for the jobs running on other threads, and leaves the
   * group. An interrupt does not shorten the wait.
   *
   * <p>A job that is still in a handler at the timeout is released without counting an attempt, and
   * its handler is interrupted. For jobs from a loop or {@link #poll}, see {@link
   * Builder#releaseOnClose}.
   *
   * <p>If the JVM is exiting, this also flushes all producers for up to 5 seconds.
   */
  public void close(Duration timeout) {
    Deadline deadline = Deadline.after(timeout);
    closeBy = deadline;
    close(deadline, true);
    JvmExit.flushIfExiting(deadline);
  }

  private void close(Deadline deadline, boolean waitForApplication) {
    member.drain(deadline, waitForApplication);
    membership.leave(false, deadline);
    cluster.unregister(this);
  }

  static MqException closedError() {
    return new MqException(Kind.CLOSED, "the consumer is closed");
  }

  /** A builder for {@link QueueConsumer}. */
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
    private boolean releaseOnClose;
    private boolean retryFirstJoin;

    /**
     * Creates a builder for internal use. Applications call {@link
     * io.pulsemq.MqClient#newQueueConsumer}.
     */
    public Builder(Cluster cluster, String group) {
      this.cluster = cluster;
      this.group = group;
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

    /** Sets where a new group starts. The default is the earliest message. */
    public Builder start(Position position) {
      start = position;
      return this;
    }

    /** Sets how many jobs the worker processes at a time. The default is 1. */
    public Builder concurrency(int count) {
      concurrency = Require.positive("concurrency", count);
      return this;
    }

    /**
     * Sets the maximum number of unacknowledged jobs from each broker. By default, the limit adapts
     * to the worker's speed.
     */
    public Builder prefetch(int count) {
      prefetch = Require.positive("prefetch", count);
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

    /** Sets the lease duration. The default is the topic's {@code queue.ack.timeout.ms}. */
    public Builder ackTimeout(Duration timeout) {
      ackTimeout = QueueMessage.checkLease("ackTimeout", timeout);
      return this;
    }

    /**
     * Sets how long the client keeps extending the lease of a running job. The default is 1 hour.
     * When the last lease runs out, {@link QueueConsumer#handle} interrupts the handler, and nacks
     * the job when the handler returns or throws.
     */
    public Builder handleTimeout(Duration timeout) {
      handleTimeout = Require.positive("handleTimeout", timeout);
      return this;
    }

    /**
     * Sets whether closing releases the unsettled jobs from a loop or {@link QueueConsumer#poll}
     * without counting an attempt. The default is false. If you enable this, nack every job that
     * fails, or a job that makes your program exit is never dead-lettered.
     */
    public Builder releaseOnClose(boolean release) {
      releaseOnClose = release;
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

    /** Creates the worker, which joins the group in the background. */
    public QueueConsumer build() {
      var membership =
          new Membership.Settings(
              group,
              GroupKind.QUEUE,
              topics,
              pattern,
              "",
              sessionTimeout,
              Duration.ofMinutes(1),
              retryFirstJoin);
      return new QueueConsumer(
          cluster,
          new Settings(
              membership, start, concurrency, prefetch, ackTimeout, handleTimeout, releaseOnClose));
    }
  }
}
