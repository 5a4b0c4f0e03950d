package io.pulsemq.producer;

import io.pulsemq.Compression;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.batch.Codecs;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A producer that sends messages to topics. It is thread-safe. Within a partition, messages are
 * stored in send order and without duplicates, even when the producer retries.
 *
 * <p>A failed send completes its future with a {@link SendException} and is logged. Futures
 * complete in order on a single thread. A callback that blocks delays later callbacks and {@code
 * flush}, but messages are still sent, and other threads can still wait for their results. Waiting
 * for another send's future in a callback throws {@link IllegalStateException}.
 *
 * <p>{@code flush} and {@code close} throw {@link FlushException} for failures that the application
 * has not received. To receive one, call {@code join}, {@code get}, {@code handle}, {@code
 * whenComplete} or {@code exceptionally} on the send's future or on a stage created from it.
 * Passing the future to another stage, as {@code allOf} does, is not enough.
 *
 * <p>If the JVM exits before the client is closed, producers get 5 seconds to flush, and report
 * lost messages on standard error. If your own shutdown hook sends a message, wait for it.
 *
 * <p>A send on the thread of a consumer's or worker's handler belongs to that call. The call's
 * message is acked once the send is stored, and a failed send fails the call unless the handler
 * received its error before it returned. A callback on a send that is still pending doesn't count.
 */
public class Producer implements AutoCloseable {
  private static final Duration EXPIRY_INTERVAL = Duration.ofMillis(100);
  private static final long BURST_PAUSE_NANOS = 250_000;
  private static final long REQUEST_POOL_BYTES = 8 << 20;

  private final ProducerContext context;
  private final SendBuffer buffer;
  private final ExitFlush exitFlush;

  /** The loop's monitor. */
  private final Map<String, TopicSender> topics = new HashMap<>();

  record Settings(
      @Nullable String topic,
      Compression compression,
      @Nullable Duration linger,
      int batchBytes,
      int batchRecords,
      long bufferBytes,
      int bufferRecords,
      Duration deliveryTimeout,
      Partitioner partitioner) {}

  private Producer(Cluster cluster, Settings settings) {
    cluster.checkOpen();
    var loop = new Loop("producer", topics);
    loop.endThreadWhenIdle();
    var linger = new Linger(settings.linger, System::nanoTime, loop::after);
    buffer =
        new SendBuffer(
            settings,
            cluster.sendFailures(),
            this::activate,
            nanos -> loop.execute(() -> linger.flush(nanos)));
    context =
        new ProducerContext(
            cluster,
            settings,
            loop,
            linger,
            buffer,
            new BlockPool(REQUEST_POOL_BYTES),
            new ProducerIds(cluster),
            new CallbackThread("partitioner"));
    exitFlush = new ExitFlush(buffer);
    cluster.fitKeepalive(Lane.PRODUCE, settings.deliveryTimeout);
  }

  /**
   * Starts the timer, and makes the client and the JVM flush this producer. An idle producer needs
   * none of that, so it can be garbage collected without being closed.
   */
  private void activate() {
    context.cluster().registerProducer(this, deadline -> shutDown(deadline.remaining()));
    exitFlush.install();
    context.loop().after(EXPIRY_INTERVAL, this::expire);
  }

  private void deactivate() {
    exitFlush.remove(0);
    context.cluster().unregister(this);
    context.requestPool().clear();
  }

  /** Sends a value to the producer's default topic. */
  public CompletableFuture<SendResult> send(byte[] value) {
    return send(ProducerRecord.of(topic(), value));
  }

  /** Sends a UTF-8 string to the producer's default topic. */
  public CompletableFuture<SendResult> send(String value) {
    return send(ProducerRecord.of(topic(), value));
  }

  /** Sends a UTF-8 key and value to the producer's default topic. */
  public CompletableFuture<SendResult> send(String key, String value) {
    return send(ProducerRecord.of(topic(), value).withKey(key));
  }

  /**
   * Sends an object to the producer's default topic, using the client's serializer. The default
   * format is JSON.
   */
  public CompletableFuture<SendResult> send(Object payload) {
    return send(payload instanceof ProducerRecord record ? record : toRecord(payload));
  }

  /** Sends an object with a UTF-8 key to the producer's default topic. */
  public CompletableFuture<SendResult> send(String key, @Nullable Object payload) {
    return send(toRecord(payload).withKey(key));
  }

  /**
   * Sends a message. This method blocks only while the buffer is full, for at most the delivery
   * timeout.
   */
  public CompletableFuture<SendResult> send(ProducerRecord record) {
    return submit(record, true);
  }

  /**
   * Sends a message without blocking. If the buffer is full, the future fails immediately with
   * {@code BUFFER_FULL}.
   */
  public CompletableFuture<SendResult> trySend(ProducerRecord record) {
    return submit(record, false);
  }

  /**
   * Sends a message and waits until it is stored.
   *
   * @throws SendException if the broker did not acknowledge the message
   */
  public SendResult sendAndWait(ProducerRecord record) {
    refuseCallback("sendAndWait");
    return Deadline.never().await(send(record));
  }

  /**
   * Converts an object to a message for the default topic without sending it, so that you can add
   * headers, a delay or an ID. Strings, byte arrays and byte buffers are not serialized.
   */
  public ProducerRecord toRecord(@Nullable Object payload) {
    return toRecord(topic(), payload);
  }

  /** Works like {@link #toRecord(Object)} for another topic. */
  public ProducerRecord toRecord(String topic, @Nullable Object payload) {
    return ProducerRecord.of(topic, context.cluster().settings().payloads().encode(payload));
  }

  /**
   * Waits until every message sent so far has succeeded or failed.
   *
   * @throws FlushException once, for the failed sends whose errors nobody has received
   */
  public void flush() {
    refuseCallback("flush");
    Deadline.never().await(buffer, buffer.flushed());
    buffer.reportFailures();
  }

  /** Returns the size in bytes of the messages that are waiting for a result. */
  public long bufferedBytes() {
    return buffer.bytes();
  }

  /** Closes the producer, waiting up to 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /**
   * Stops accepting messages and sends the buffered ones. Messages that are still unacknowledged
   * after the timeout fail. An interrupt does not shorten the wait.
   *
   * @throws FlushException as {@link #flush} does; the producer is closed anyway
   */
  public void close(Duration timeout) {
    refuseCallback("close");
    shutDown(timeout);
    buffer.reportFailures();
  }

  private void shutDown(Duration timeout) {
    buffer.refuseMore();
    long failedBefore = buffer.failures();
    BooleanSupplier flushed = buffer.flushed();
    Deadline.after(timeout).awaitUninterruptibly(buffer, flushed);
    synchronized (topics) {
      accept(buffer.drain());
      var closed =
          new MqException(Kind.CLOSED, "the producer was closed before the broker responded");
      topics.values().forEach(sender -> sender.failAll(closed));
      context.loop().close();
      buffer.pool().clear();
      context.requestPool().clear();
    }
    Deadline.after(Membership.GRACE).awaitUninterruptibly(buffer, flushed);
    exitFlush.remove(buffer.failures() - failedBefore);
    context.cluster().unregister(this);
  }

  private CompletableFuture<SendResult> submit(ProducerRecord record, boolean wait) {
    context.cluster().declarations().beforeUse(record.topic());
    HandlerSends call = HandlerSends.current();
    var result = buffer.newFuture(call);
    ProducerRecord intercepted = context.cluster().settings().interceptor().onSend(record, result);
    result.handToApplication();
    try {
      if (buffer.add(intercepted, result, wait)) {
        context.loop().execute(this::drain);
      }
    } catch (MqException e) {
      var failure = new SendException(record.topic(), e, 0, false);
      // A full buffer is an expected result of trySend.
      if (wait || e.kind() != Kind.BUFFER_FULL) {
        SendBuffer.log(failure, 1);
      }
      buffer.reject(result, failure);
    }
    if (call != null) {
      call.started();
    }
    return result;
  }

  /** Routes new records. In a burst, polling costs less than a wakeup for every few records. */
  private void drain() {
    List<PendingRecord> records = buffer.drain();
    context.linger().setPending(buffer.count());
    if (records.size() >= SendBuffer.BURST_RECORDS) {
      long pause = Math.min(BURST_PAUSE_NANOS, context.linger().nanos());
      context.loop().after(Duration.ofNanos(pause), this::drain);
    }
    accept(records).forEach(TopicSender::route);
  }

  /** Hands new records to the senders of their topics, and returns those. */
  private Set<TopicSender> accept(List<PendingRecord> records) {
    Set<TopicSender> touched = new HashSet<>();
    String topic = null;
    TopicSender sender = null;
    for (PendingRecord record : records) {
      if (!record.topic().equals(topic)) {
        topic = record.topic();
        sender = topics.computeIfAbsent(topic, name -> new TopicSender(context, name));
        touched.add(sender);
      }
      sender.add(record);
    }
    return touched;
  }

  private void expire() {
    if (buffer.deactivateIfIdle(this::deactivate)) {
      return;
    }
    context.loop().after(EXPIRY_INTERVAL, this::expire);
    topics.values().forEach(TopicSender::expire);
    buffer.pool().trim();
    context.requestPool().trim();
  }

  private String topic() {
    String topic = context.settings().topic;
    if (topic == null) {
      throw new IllegalStateException(
          "the producer has no default topic: set one, or send a ProducerRecord");
    }
    return topic;
  }

  private void refuseCallback(String method) {
    if (buffer.inCallback()) {
      throw new IllegalStateException(
          method + " would deadlock: do not call it from a send callback");
    }
  }

  /** A builder for {@link Producer}. */
  public static final class Builder {
    private final Cluster cluster;
    private @Nullable String topic;
    private Compression compression = Compression.NONE;
    private @Nullable Duration linger;
    private int batchBytes = 256 << 10;
    private int batchRecords = 8192;
    private long bufferBytes = 64 << 20;
    private int bufferRecords = 1 << 20;
    private Duration deliveryTimeout = Duration.ofSeconds(30);
    private Partitioner partitioner = Partitioner.MURMUR2;

    /**
     * Creates a builder for internal use. Applications call {@link
     * io.pulsemq.MqClient#newProducer}.
     */
    public Builder(Cluster cluster) {
      this.cluster = cluster;
    }

    /**
     * Sets the default topic, used by the {@code send} methods that take no {@code ProducerRecord}.
     */
    public Builder topic(String topic) {
      this.topic = topic;
      return this;
    }

    /** Sets the compression codec for batches. The default is no compression. */
    public Builder compression(Compression codec) {
      Codecs.require(codec);
      compression = codec;
      return this;
    }

    /**
     * Sets how long a message can wait for its batch to fill. A message waits only while its own
     * partition, or at least four others, have requests in flight. The default is 1 ms, and up to
     * 25 ms while thousands of messages are pending on many partitions.
     */
    public Builder linger(Duration linger) {
      this.linger = Require.within("linger", linger, Duration.ZERO, Duration.ofHours(1));
      return this;
    }

    /**
     * Sets the maximum batch size in bytes, before compression. A larger message is sent in its own
     * batch. The default is 256 KiB.
     */
    public Builder batchBytes(int bytes) {
      batchBytes = Require.positive("batchBytes", bytes);
      return this;
    }

    /** Sets the maximum number of messages in a batch. The default is 8,192. */
    public Builder batchRecords(int count) {
      batchRecords = Require.positive("batchRecords", count);
      return this;
    }

    /** Sets the maximum size of all unacknowledged messages, in bytes. The default is 64 MiB. */
    public Builder bufferBytes(long bytes) {
      bufferBytes = Require.range("bufferBytes", bytes, 1, Long.MAX_VALUE);
      return this;
    }

    /** Sets the maximum number of unacknowledged messages. The default is 1,048,576. */
    public Builder bufferRecords(int count) {
      bufferRecords = Require.positive("bufferRecords", count);
      return this;
    }

    /** Sets how long a send can take, including retries. The default is 30 seconds. */
    public Builder deliveryTimeout(Duration timeout) {
      deliveryTimeout = Require.positive("deliveryTimeout", timeout);
      return this;
    }

    /** Sets the partitioner. The default is {@link Partitioner#MURMUR2}. */
    public Builder partitioner(Partitioner partitioner) {
      this.partitioner = partitioner;
      return this;
    }

    /** Creates the producer. */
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
