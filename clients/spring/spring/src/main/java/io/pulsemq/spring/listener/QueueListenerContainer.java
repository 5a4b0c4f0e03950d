package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;
import org.springframework.util.Assert;

/**
 * One member of a queue group, which all threads poll. The broker retries and writes dead letters.
 */
final class QueueListenerContainer extends MqListenerContainer {
  private static final Duration DELAY_MAX = Duration.ofDays(7);

  private @Nullable QueueConsumer consumer;

  QueueListenerContainer(
      MqClient client, MqListenerEndpoint endpoint, ContainerProperties properties) {
    super(client, endpoint, properties);
  }

  @Override
  List<? extends Worker> createWorkers() {
    QueueConsumer.Builder builder = client.newQueueConsumer(endpoint.group());
    properties.queueCustomizer.accept(builder);
    QueueConsumer member =
        builder
            .topics(endpoint.topics().toArray(String[]::new))
            .pattern(endpoint.topicPattern())
            .concurrency(properties.concurrency)
            .build();
    consumer = member;
    if (isPaused()) {
      member.pause();
    }
    Set<Worker> open = ConcurrentHashMap.newKeySet();
    var closed = new AtomicBoolean();
    while (open.size() < properties.concurrency) {
      open.add(new QueueWorker(member, open, closed));
    }
    return List.copyOf(open);
  }

  @Override
  public synchronized void pause() {
    super.pause();
    if (consumer != null) {
      consumer.pause();
    }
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
    private final Set<Worker> open;
    private final AtomicBoolean closed;

    QueueWorker(QueueConsumer member, Set<Worker> open, AtomicBoolean closed) {
      this.member = member;
      this.open = open;
      this.closed = closed;
    }

    @Override
    public void poll(BooleanSupplier proceed) {
      int max = endpoint.batch() ? properties.maxPollRecords : 1;
      dispatcher.dispatch(
          member.poll(max, POLL_TIMEOUT).stream().map(each -> new Leased(each, closed)).toList(),
          proceed);
    }

    /** The last one closes the member. */
    @Override
    public void close(Duration timeout) {
      member.pause();
      if (open.remove(this) && open.isEmpty()) {
        member.close(timeout);
        closed.set(true);
      }
    }
  }

  private static final class Leased extends OpenDelivery {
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
    boolean isOpen() {
      return super.isOpen() && !memberClosed.get();
    }

    @Override
    void acknowledge() {
      message.ack();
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
      message.ack().join();
    }

    @Override
    void retry(Duration delay, String reason) {
      message.nack(Collections.min(List.of(delay, DELAY_MAX)), reason);
    }

    @Override
    void reject(String reason) {
      message.reject(reason);
    }

    @Override
    boolean rejectUndecodable(String reason) {
      if (message.snoozeUnlessDeadLettered()) {
        return false;
      }
      reject(reason);
      return true;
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
