package io.pulsemq.spring.listener;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.consumer.Redelivery;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.AckMode;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;
import org.springframework.util.StringUtils;

/**
 * One member of a stream group. A record is retried by rewinding to it and pausing its partition
 * for the delay, so the order holds, and other partitions and rebalances go on meanwhile.
 */
final class StreamWorker implements MqListenerContainer.Worker, RebalanceListener {
  private static final int REASON_CHARS_MAX = 1024;

  /** The longest backoff for a rejected message that cannot be dead-lettered. */
  private static final int KEPT_WAIT_SECONDS_MAX = 30;

  /** How long the listener runs on one partition before the others get their turns. */
  private static final Duration TURN_MAX = Duration.ofSeconds(1);

  final GroupConsumer consumer;
  private final MqListenerContainer container;
  private final ContainerProperties properties;
  private final AsyncCalls asyncCalls = new AsyncCalls();
  private final @Nullable BatchLimit batchLimit;

  /** The partitions that this worker has paused, and until when on the monotonic clock. */
  private final Map<Partition, Long> pausedUntil = new HashMap<>();

  private final Map<Partition, Polled> retried = new HashMap<>();

  /** From which offset on the records of the last poll come again, here or at another member. */
  private volatile Map<Partition, Long> rewound = new ConcurrentHashMap<>();

  /** The records that are being dispatched. */
  private List<ConsumerRecord> lastPoll = List.of();

  /**
   * How many records a listener for single records handles in a turn. Its polls have that size,
   * because putting records back would undo its seeks and show them to interceptors again.
   */
  private long turnRecords = BatchLimit.FIRST_LIMIT;

  /** How long the listener has run since a turn last ended. */
  private Duration handledFor = Duration.ZERO;

  private volatile @Nullable Producer deadLetters;
  private volatile boolean closed;

  StreamWorker(MqListenerContainer container, int number) {
    this.container = container;
    properties = container.properties;
    MqListenerEndpoint endpoint = container.endpoint;
    GroupConsumer.Builder builder = container.client.newGroupConsumer(endpoint.group());
    properties.streamCustomizer.accept(builder.retryFirstJoin(true));
    if (!properties.instanceId.isEmpty()) {
      builder.instanceId(properties.instanceId + "-" + endpoint.id() + "-" + number);
    }
    consumer =
        builder
            .topics(endpoint.topics().toArray(String[]::new))
            .pattern(endpoint.topicPattern())
            .autoMark(false)
            .listener(this)
            .build();
    // A listener for single records needs no such limit, as a rebalance can interrupt its poll.
    batchLimit =
        endpoint.batch() && !properties.maxPollRecordsSet
            ? new BatchLimit(
                properties.maxPollRecords, consumer.rebalanceTimeout(), consumer.pollInterval())
            : null;
  }

  @Override
  public void poll(BooleanSupplier proceed) {
    int max = pollSize();
    List<ConsumerRecord> records = container.tryPoll(() -> read(max));
    long began = System.nanoTime();
    lastPoll = records;
    rewound = new ConcurrentHashMap<>();
    List<Polled> polled = records.stream().map(Polled::new).toList();
    container.dispatcher.dispatch(
        polled, () -> proceed.getAsBoolean() && !consumer.isRebalanceWaiting());
    Duration took = Duration.ofNanos(System.nanoTime() - began);
    if (!records.isEmpty() && rewound.isEmpty()) {
      turnRecords = 1 + records.size() * TURN_MAX.toNanos() / Math.max(1, took.toNanos());
      if (batchLimit != null) {
        batchLimit.processed(records.size(), took);
      }
    }
    endLongTurns(records, took);
    asyncCalls.add(polled);
    lastPoll = List.of();
    if (properties.ackMode == AckMode.BATCH && !records.isEmpty()) {
      container.dispatcher.confirm(consumer::commitMarked);
    }
  }

  private List<ConsumerRecord> read(int max) {
    try {
      return consumer.poll(max, applyPauses());
    } catch (MqException e) {
      throw e.kind() == MqException.Kind.UNFINISHED
          ? new MqException("in a listener, call acknowledge() for every message", e)
          : e;
    }
  }

  private int pollSize() {
    if (!container.endpoint.batch()) {
      return (int) Math.min(properties.maxPollRecords, turnRecords);
    }
    return batchLimit == null ? properties.maxPollRecords : batchLimit.get();
  }

  /** Lets the partitions that this poll left out go first, once the listener has used a turn. */
  private void endLongTurns(List<ConsumerRecord> records, Duration took) {
    handledFor = handledFor.plus(took);
    if (handledFor.compareTo(TURN_MAX) >= 0) {
      handledFor = Duration.ZERO;
      records.stream().map(ConsumerRecord::partition).distinct().forEach(consumer::endTurn);
    }
  }

  /** Returns how long the next poll may wait. */
  private Duration applyPauses() {
    long now = System.nanoTime();
    long wait = MqListenerContainer.POLL_TIMEOUT.toNanos();
    if (container.isPaused()) {
      for (Partition partition : consumer.assignment()) {
        consumer.pause(partition);
        pausedUntil.putIfAbsent(partition, now);
      }
      return Duration.ofNanos(wait);
    }
    for (Partition partition : List.copyOf(pausedUntil.keySet())) {
      long left = pausedUntil.get(partition) - now;
      if (left > 0) {
        wait = Math.min(wait, left);
      } else {
        pausedUntil.remove(partition);
        consumer.resume(partition);
      }
    }
    return Duration.ofNanos(wait);
  }

  @Override
  public Optional<MqException> temporaryFailure() {
    return consumer.temporaryFailure();
  }

  @Override
  public void awaitCalls() {
    asyncCalls.awaitAll(() -> !closed);
  }

  @Override
  public void close(Duration timeout) {
    closed = true;
    try {
      if (deadLetters != null) {
        deadLetters.close(timeout);
      }
    } finally {
      consumer.close(timeout);
    }
  }

  @Override
  public void onAssigned(GroupConsumer member, Set<Partition> partitions) {
    MqListenerContainer.LOG.info(
        container.endpoint.id() + " was assigned " + new TreeSet<>(partitions));
    properties.rebalanceListener.onAssigned(member, partitions);
  }

  @Override
  public void onRevoked(GroupConsumer member, Set<Partition> partitions) {
    properties.rebalanceListener.onRevoked(member, partitions);
    partitions.forEach(partition -> rewound.put(partition, 0L));
  }

  @Override
  public void onLost(GroupConsumer member, Set<Partition> partitions) {
    partitions.forEach(partition -> rewound.put(partition, 0L));
    properties.rebalanceListener.onLost(member, partitions);
  }

  /** Returns false if the topic has no dead-letter topic. */
  private boolean writeDeadLetter(Polled delivery, String reason) {
    ConsumerRecord record = delivery.record;
    String topic =
        container
            .client
            .admin()
            .describeTopic(record.topic())
            .settings()
            .getOrDefault("dead.letter.topic", "");
    if (topic.isEmpty()) {
      return false;
    }
    if (deadLetters == null) {
      deadLetters = container.client.newProducer().build();
    }
    deadLetters.sendAndWait(
        ProducerRecord.deadLetter(
            topic,
            record,
            consumer.group(),
            delivery.attempt,
            StringUtils.truncate(reason, REASON_CHARS_MAX)));
    return true;
  }

  private final class Polled extends OpenDelivery {
    private final Map<Partition, Long> rewoundInPoll = rewound;
    private final ConsumerRecord record;
    private final int attempt;

    Polled(ConsumerRecord record) {
      this.record = record;
      Polled before = retried.get(record.partition());
      attempt =
          before != null && before.record.offset() == record.offset() ? before.attempt + 1 : 1;
    }

    @Override
    public ConsumerRecord record() {
      return record;
    }

    @Override
    public int attempt() {
      return attempt;
    }

    @Override
    public boolean isQueue() {
      return false;
    }

    @Override
    public boolean isLastAttempt() {
      return false;
    }

    @Override
    boolean isOpen() {
      return super.isOpen()
          && record.offset() < rewoundInPoll.getOrDefault(record.partition(), Long.MAX_VALUE);
    }

    @Override
    void acknowledge() {
      consumer.markProcessed(record);
    }

    @Override
    void acknowledgeIn(Transaction tx) {
      tx.ack(consumer, record);
    }

    /** The next poll asks the broker where to continue. A seek would override that. */
    @Override
    void redeliverUnlessCommitted() {
      rewoundInPoll.merge(record.partition(), record.offset(), Math::min);
    }

    @Override
    void sync() {
      consumer.commitMarked();
    }

    @Override
    void retry(Duration delay, String reason) {
      retried.put(record.partition(), this);
      pausedUntil.put(record.partition(), System.nanoTime() + delay.toNanos());
      consumer.pause(record.partition());
      // The listener may have changed the bytes, or an operator may delete the record.
      rewoundInPoll.put(record.partition(), record.offset());
      Redelivery.from(consumer, record);
    }

    @Override
    boolean reject(String reason) {
      return reject(reason, false);
    }

    @Override
    boolean rejectUndecodable(String reason, boolean maySkip) {
      return reject(reason, maySkip);
    }

    /** Returns false if the record will be redelivered. */
    private boolean reject(String reason, boolean maySkip) {
      try {
        if (!writeDeadLetter(this, reason)) {
          if (!maySkip) {
            keep(reason, "its topic has no dead.letter.topic");
            return false;
          }
          MqListenerContainer.LOG.error(
              record + " was skipped: its topic has no dead.letter.topic");
        }
      } catch (MqException e) {
        keep(reason, e.getMessage());
        return false;
      }
      acknowledge();
      return true;
    }

    private void keep(String reason, String obstacle) {
      MqListenerContainer.LOG.error(
          record + " cannot be dead-lettered, so its partition waits for a retry: " + obstacle);
      retry(Duration.ofSeconds(Math.min(attempt, KEPT_WAIT_SECONDS_MAX)), reason);
    }

    @Override
    void release() {
      rewoundInPoll.put(record.partition(), record.offset());
      consumer.putBack(
          lastPoll.stream()
              .filter(each -> each.partition().equals(record.partition()))
              .filter(each -> each.offset() >= record.offset())
              .toList());
    }
  }
}
