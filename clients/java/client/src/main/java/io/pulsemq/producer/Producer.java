package io.pulsemq.producer;

import io.pulsemq.Compression;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.batch.Codecs;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * Sends records. Those of a partition are stored in the order in which they were sent, and each
 * once, however often it has to be repeated. Thread-safe.
 *
 * <p>Futures complete by themselves, on one thread of the producer, and fail with {@link
 * SendException}. A callback must not wait for another result of the same producer.
 */
public final class Producer implements AutoCloseable {
  private static final Duration EXPIRY_INTERVAL = Duration.ofMillis(100);

  private final ProducerContext context;
  private final SendBuffer buffer;

  /** The loop's monitor. */
  private final Map<String, TopicSender> topics = new HashMap<>();

  record Settings(
      @Nullable String topic,
      Compression compression,
      Duration linger,
      int batchBytes,
      int batchRecords,
      long bufferBytes,
      int bufferRecords,
      Duration deliveryTimeout,
      Partitioner partitioner) {}

  private Producer(Cluster cluster, Settings settings) {
    buffer = new SendBuffer(settings);
    context =
        new ProducerContext(
            cluster, settings, new Loop("producer", topics), buffer, new ProducerIds(cluster));
    cluster.register(this, deadline -> close(deadline.remaining()));
    cluster.fitKeepalive(settings.deliveryTimeout);
    context.loop().every(EXPIRY_INTERVAL, () -> topics.values().forEach(TopicSender::expire));
  }

  /** Sends a value to the producer's topic. */
  public CompletableFuture<SendResult> send(byte[] value) {
    return send(ProducerRecord.of(topic(), value));
  }

  /** Sends text to the producer's topic. */
  public CompletableFuture<SendResult> send(String value) {
    return send(ProducerRecord.of(topic(), value));
  }

  /** Sends text with a key to the producer's topic. */
  public CompletableFuture<SendResult> send(String key, String value) {
    return send(ProducerRecord.of(topic(), value).withKey(key));
  }

  /** Sends a record. It blocks only while the buffer is full, for the delivery timeout at most. */
  public CompletableFuture<SendResult> send(ProducerRecord record) {
    return submit(record, true);
  }

  /** Never blocks: with a full buffer the future has failed already, with BUFFER_FULL. */
  public CompletableFuture<SendResult> trySend(ProducerRecord record) {
    return submit(record, false);
  }

  /** Sends a record and waits until it is stored; throws {@link SendException} if it is not. */
  public SendResult sendAndWait(ProducerRecord record) {
    refuseCallback("sendAndWait");
    return Deadline.never().await(send(record));
  }

  /** Waits until every record that was sent before has its result, good or bad. */
  public void flush() {
    refuseCallback("flush");
    Deadline.never().await(buffer, buffer.flushed());
  }

  /** The bytes of the records that have no result yet. */
  public long bufferedBytes() {
    return buffer.bytes();
  }

  /** Closes within 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /** Takes no more records, sends those that wait, and fails what has no result in time. */
  public void close(Duration timeout) {
    refuseCallback("close");
    buffer.refuseMore();
    BooleanSupplier flushed = buffer.flushed();
    Deadline.after(timeout).awaitQuietly(buffer, flushed);
    synchronized (topics) {
      accept();
      var closed = new MqException(Kind.CLOSED, "the producer was closed before the answer");
      topics.values().forEach(sender -> sender.failAll(closed));
      context.loop().close();
      buffer.close();
    }
    Deadline.after(Membership.GRACE).awaitQuietly(buffer, flushed);
    context.cluster().unregister(this);
  }

  private CompletableFuture<SendResult> submit(ProducerRecord record, boolean wait) {
    var result = new CompletableFuture<SendResult>();
    ProducerRecord intercepted = context.cluster().settings().interceptor().onSend(record, result);
    try {
      if (buffer.add(intercepted, result, wait)) {
        context.loop().execute(() -> accept().forEach(TopicSender::route));
      }
    } catch (MqException e) {
      result.completeExceptionally(new SendException(record.topic(), e, 0, false));
    }
    return result;
  }

  /** Hands new records to the senders of their topics, and returns those. */
  private Set<TopicSender> accept() {
    Set<TopicSender> touched = new HashSet<>();
    for (PendingRecord record : buffer.drain()) {
      TopicSender sender =
          topics.computeIfAbsent(record.topic(), name -> new TopicSender(context, name));
      sender.add(record);
      touched.add(sender);
    }
    return touched;
  }

  private String topic() {
    String topic = context.settings().topic;
    if (topic == null) {
      throw new IllegalStateException("the producer has no topic: send a ProducerRecord");
    }
    return topic;
  }

  private void refuseCallback(String method) {
    if (buffer.inCallback()) {
      throw new IllegalStateException(method + " would wait for the callback that calls it");
    }
  }

  /** The settings of a producer. */
  public static final class Builder {
    private final Cluster cluster;
    private @Nullable String topic;
    private Compression compression = Compression.NONE;
    private Duration linger = Duration.ofMillis(1);
    private int batchBytes = 256 << 10;
    private int batchRecords = 8192;
    private long bufferBytes = 64 << 20;
    private int bufferRecords = 1 << 20;
    private Duration deliveryTimeout = Duration.ofSeconds(30);
    private Partitioner partitioner = Partitioner.MURMUR2;

    /** Applications call {@link io.pulsemq.MqClient#newProducer}. */
    public Builder(Cluster cluster) {
      this.cluster = cluster;
    }

    /** Where bare values go. */
    public Builder topic(String topic) {
      this.topic = topic;
      return this;
    }

    /** The codec of batches; none by default. */
    public Builder compression(Compression codec) {
      Codecs.require(codec);
      compression = codec;
      return this;
    }

    /** How long a record waits for others while a batch is unanswered; 1 ms by default. */
    public Builder linger(Duration linger) {
      this.linger = Require.within("linger", linger, Duration.ZERO, Duration.ofHours(1));
      return this;
    }

    /** The size of a batch before compression; 256 KiB by default. A larger record goes alone. */
    public Builder batchBytes(int bytes) {
      batchBytes = Require.positive("batchBytes", bytes);
      return this;
    }

    /** The records of a batch; 8192 by default. */
    public Builder batchRecords(int count) {
      batchRecords = Require.positive("batchRecords", count);
      return this;
    }

    /** The bytes that may be without a result; 64 MiB by default. */
    public Builder bufferBytes(long bytes) {
      bufferBytes = Require.range("bufferBytes", bytes, 1, Long.MAX_VALUE);
      return this;
    }

    /** The records that may be without a result; 1,048,576 by default. */
    public Builder bufferRecords(int count) {
      bufferRecords = Require.positive("bufferRecords", count);
      return this;
    }

    /** The time from the sending until a record has its result; 30 seconds by default. */
    public Builder deliveryTimeout(Duration timeout) {
      deliveryTimeout = Require.positive("deliveryTimeout", timeout);
      return this;
    }

    /** Places keys otherwise than {@link Partitioner#MURMUR2}. */
    public Builder partitioner(Partitioner partitioner) {
      this.partitioner = partitioner;
      return this;
    }

    /** Makes the producer. */
    public Producer build() {
      return new Producer(
          cluster,
          new Settings(
              topic,
              compression,
              linger,
              batchBytes,
              batchRecords,
              bufferBytes,
              bufferRecords,
              deliveryTimeout,
              partitioner));
    }
  }
}
