package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Failures;
import io.pulsemq.queue.AutomaticAcks;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.spring.AckMode;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.util.Assert;

/**
 * One member of a queue group, which all threads poll. The broker retries and writes dead letters.
 */
final class QueueListenerContainer extends MqListenerContainer {
  private static final Duration DELAY_MAX = Duration.ofDays(7);

  private @Nullable QueueConsumer consumer;
  private List<QueueWorker> workers = List.of();

  QueueListenerContainer(
      MqClient client, MqListenerEndpoint endpoint, ContainerProperties properties) {
    super(client, endpoint, properties);
  }

  @Override
  List<? extends Worker> createWorkers() {
    QueueConsumer.Builder builder = client.newQueueConsumer(endpoint.group()).retryFirstJoin(true);
    properties.queueCustomizer.accept(builder);
    QueueConsumer member =
        builder
            .topics(endpoint.topics().toArray(String[]::new))
            .pattern(endpoint.topicPattern())
            .concurrency(properties.concurrency)
            .releaseOnClose(true)
            .build();
    consumer = member;
    if (isPaused()) {
      member.pause();
    }
    var closed = new AtomicBoolean();
    workers =
        Stream.generate(() -> new QueueWorker(member, closed))
            .limit(properties.concurrency)
            .toList();
    return workers;
  }

  @Override
  public synchronized void pause() {
    super.pause();
    if (consumer != null) {
      consumer.pause();
    }
    workers.forEach(worker -> worker.asyncCalls.cancelWaiting());
  }

  @Override
  public synchronized void resume() {
    super.resume();
    if (consumer != null) {
      consumer.resume();
    }
  }

  private final class QueueWorker implements Worker {
    private final QueueConsumer member;
    private final AtomicBoolean closed;
    private final AsyncCalls asyncCalls = new AsyncCalls();

    QueueWorker(QueueConsumer member, AtomicBoolean closed) {
      this.member = member;
      this.closed = closed;
    }

    @Override
    public void poll(BooleanSupplier proceed) {
      int max = endpoint.batch() ? properties.maxPollRecords : 1;
      List<QueueMessage> polled = tryPoll(() -> member.poll(max, Deadline.FOREVER));
      if (polled.isEmpty()) {
        return;
      }
      List<Leased> jobs = polled.stream().map(job -> new Leased(job, closed)).toList();
      try {
        dispatcher.dispatch(jobs, proceed);
      } catch (RuntimeException | Error e) {
        // This stops the container. If the jobs were released, they would stop it at every start.
        String reason = Failures.reason(Failures.printable(e));
        jobs.forEach(job -> job.retry(Duration.ZERO, reason));
        throw e;
      }
      asyncCalls.addJobs(jobs, dispatcher);
      asyncCalls.awaitCapacity(jobs, proceed);
      if (!proceed.getAsBoolean()) {
        asyncCalls.cancelWaiting();
      }
    }

    @Override
    public Optional<MqException> temporaryFailure() {
      return member.temporaryFailure();
    }

    /** The wait for running jobs is part of {@link #drain}. */
    @Override
    public void awaitCalls() {
      asyncCalls.cancelWaiting();
    }

    /** Closing ends the polls, waits for every unsettled job, and releases those that remain. */
    @Override
    public void drain(Duration timeout) {
      if (!closed.get()) {
        member.close(timeout);
        closed.set(true);
      }
    }
  }

  private final class Leased extends OpenDelivery {
    private final QueueMessage message;
    private final AtomicBoolean memberClosed;

    Leased(QueueMessage message, AtomicBoolean memberClosed) {
      this.message = message;
      this.memberClosed = memberClosed;
    }

    @Override
    public ConsumerRecord record() {
      return message.record();
    }

    @Override
    public int attempt() {
      return message.attempt();
    }

    @Override
    public boolean isQueue() {
      return true;
    }

    @Override
    public boolean isLastAttempt() {
      return message.isLastAttempt();
    }

    @Override
    QueueMessage job() {
      return message;
    }

    @Override
    boolean isOpen() {
      return super.isOpen() && !memberClosed.get();
    }

    @Override
    void acknowledge() {
      if (properties.ackMode == AckMode.BATCH || properties.ackMode == AckMode.TIME) {
        AutomaticAcks.ack(message);
      } else {
        message.ack();
      }
    }

    @Override
    void acknowledgeIn(Transaction tx) {
      tx.ack(message);
    }

    /** The broker ignores the nack if the transaction has committed. */
    @Override
    void redeliverUnlessCommitted() {
      message.nack(Duration.ZERO, "the outcome of the listener's transaction was unknown");
    }

    @Override
    void sync() {
      if (!hasOtherOutcome()) {
        message.ack().join();
      }
    }

    @Override
    void retry(Duration delay, String reason) {
      message.nack(Collections.min(List.of(delay, DELAY_MAX)), reason);
    }

    @Override
    boolean reject(String reason) {
      message.reject(reason);
      return true;
    }

    @Override
    boolean rejectUndecodable(String reason, boolean maySkip) {
      return (maySkip || !message.snoozeUnlessDeadLettered()) && reject(reason);
    }

    @Override
    void snooze(Duration delay) {
      Assert.isTrue(
          delay.compareTo(Duration.ZERO) > 0 && delay.compareTo(DELAY_MAX) <= 0,
          () -> "the snooze delay is " + delay + ": must be positive and at most 7 days");
      if (claim()) {
        message.snooze(delay);
      }
    }

    @Override
    void release() {
      message.release();
    }
  }
}
