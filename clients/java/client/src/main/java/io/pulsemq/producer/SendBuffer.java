package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.RecordHeader;
import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.SendFailures;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.Code;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.IntFunction;
import java.util.function.LongConsumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * Where the application's threads and the producer's meet: bounds the records without a result, and
 * completes their futures on a thread of its own, so that no callback holds up the sending.
 */
final class SendBuffer {
  private static final Logger LOG = ClientLogger.of(Producer.class);

  /** After draining this many records, the producer's thread comes back without being woken. */
  static final int BURST_RECORDS = 64;

  /** Larger bodies would waste the ends of blocks, and take too long to copy under the lock. */
  private static final int POOLED_BYTES_MAX = 16 << 10;

  private final Producer.Settings settings;
  private final Runnable onActive;
  private final LongConsumer onFlush;
  private final BlockPool pool;
  private final CallbackThread results = new CallbackThread("results");
  private final Deque<Generation> generations = new ArrayDeque<>(List.of(new Generation()));
  private final AtomicBoolean warned = new AtomicBoolean();

  /** Queues the sends that wait for room, so that a change wakes only the first one. */
  private final Semaphore turn = new Semaphore(1, true);

  private final SendFailures unreceived;

  /** The failures since the last flush. The monitor of {@code unreceived} guards it. */
  private SendFailures.Tally tally;

  private List<PendingRecord> incoming = new ArrayList<>();
  private BlockPool.@Nullable Block block;
  private boolean drainScheduled;
  private long bytes;
  private int count;
  private long accepted;
  private long failures;
  private boolean closed;
  private boolean active;
  private boolean usedRecently;

  /** The records between two flushes: a flush does not wait for those that come after it. */
  static final class Generation {
    private int open;
  }

  /**
   * Calls {@code onActive} before an idle buffer accepts a record, and {@code onFlush} with the
   * time of each flush.
   */
  SendBuffer(
      Producer.Settings settings,
      SendFailures unreceived,
      Runnable onActive,
      LongConsumer onFlush) {
    this.unreceived = unreceived;
    tally = unreceived.newTally();
    this.settings = settings;
    this.onActive = onActive;
    this.onFlush = onFlush;
    pool = new BlockPool(settings.bufferBytes());
  }

  SendFuture<SendResult> newFuture(@Nullable HandlerSends call) {
    return call == null ? new SendFuture<>(results, null) : new HandlerSend(results, call);
  }

  /** Takes a record; true if the producer's thread has to be told. */
  boolean add(ProducerRecord record, SendFuture<SendResult> result, boolean wait) {
    List<RecordHeader> headers = record.headers();
    int size = BatchWriter.bodySize(record.key(), record.value(), headers);
    byte[] body =
        size > POOLED_BYTES_MAX ? BatchWriter.body(record.key(), record.value(), headers) : null;
    String warning = record.attributes().warning();
    if (warning != null && warned.compareAndSet(false, true)) {
      LOG.log(Level.WARNING, warning);
    }
    byte[] key = record.placedBy();
    boolean scheduled = record.attributes().scheduled();
    if (scheduled
        && key != null
        && record.partition() < 0
        && settings.partitioner() != Partitioner.MURMUR2) {
      throw new MqException(
          Code.INVALID_REQUEST,
          "a delayed message cannot use a custom partitioner: call withPartition");
    }
    long timestamp = record.timestamp() < 0 ? System.currentTimeMillis() : record.timestamp();
    synchronized (this) {
      if (closed || fits(size)) {
        return append(record, key, headers, timestamp, body, size, result);
      }
    }
    // A callback cannot wait for room: its own thread is the one that makes it.
    Deadline deadline =
        Deadline.after(wait && !inCallback() ? settings.deliveryTimeout() : Duration.ZERO);
    if (!deadline.passed() && deadline.acquire(turn)) {
      try {
        synchronized (this) {
          if (deadline.await(this, () -> closed || fits(size))) {
            return append(record, key, headers, timestamp, body, size, result);
          }
        }
      } finally {
        turn.release();
      }
    }
    throw new MqException(
        Kind.BUFFER_FULL,
        "the producer's buffer is full (" + count() + " messages, " + bytes() + " bytes)");
  }

  /** Stores a record that fits, and encodes its body if that is null. */
  private boolean append(
      ProducerRecord record,
      byte @Nullable [] key,
      List<RecordHeader> headers,
      long timestamp,
      byte @Nullable [] body,
      int size,
      SendFuture<SendResult> result) {
    activate();
    BlockPool.Block pooled = null;
    int offset = 0;
    if (body == null) {
      pooled = reserve(size);
      ByteBuffer out = pooled == null ? ByteBuffer.allocate(size) : pooled.bytes;
      body = out.array();
      offset = out.position();
      BatchWriter.putBody(out, record.key(), record.value(), headers);
    }
    generations.getLast().open++;
    bytes += size;
    count++;
    accepted++;
    PendingRecord.Shared shared = share(record, key, timestamp, body, pooled);
    int keyHash = key == null ? -1 : Murmur2.hash(key);
    incoming.add(new PendingRecord(shared, keyHash, offset, size, result));
    boolean wake = !drainScheduled;
    drainScheduled = true;
    return wake;
  }

  /**
   * Returns the previous record's shared fields if they match, and otherwise new ones. Only records
   * that are drained together share them, so their send times are close.
   */
  private PendingRecord.Shared share(
      ProducerRecord record,
      byte @Nullable [] key,
      long timestamp,
      byte[] body,
      BlockPool.@Nullable Block pooled) {
    boolean scheduled = record.attributes().scheduled();
    String topic = scheduled ? Topic.SCHEDULE_PREFIX + record.topic() : record.topic();
    int partition = scheduled ? 0 : record.partition();
    byte[] keptKey = settings.partitioner() == Partitioner.MURMUR2 ? null : key;
    boolean hasAttributes = record.attributes().any();
    Generation generation = generations.getLast();
    if (!incoming.isEmpty()) {
      PendingRecord.Shared previous = incoming.getLast().shared();
      if (previous.body() == body
          && previous.timestamp() == timestamp
          && previous.topic().equals(topic)
          && previous.partition() == partition
          && previous.key() == keptKey
          && previous.hasAttributes() == hasAttributes
          && previous.generation() == generation) {
        return previous;
      }
    }
    long now = System.nanoTime();
    return new PendingRecord.Shared(
        topic, partition, keptKey, timestamp, body, pooled, hasAttributes, now, generation);
  }

  private void activate() {
    if (closed) {
      throw new MqException(Kind.CLOSED, "the producer is closed");
    }
    if (!active) {
      onActive.run();
      active = true;
    }
    usedRecently = true;
  }

  /** Runs the action and returns true if no record is pending or has come since the last call. */
  synchronized boolean deactivateIfIdle(Runnable onIdle) {
    active = usedRecently || generations.stream().anyMatch(generation -> generation.open > 0);
    usedRecently = false;
    if (!active) {
      if (block != null) {
        block.release();
        block = null;
      }
      pool.clear();
      onIdle.run();
    }
    return !active;
  }

  private boolean fits(int size) {
    return count == 0 || count < settings.bufferRecords() && bytes + size <= settings.bufferBytes();
  }

  /** Retains a block with room for a body, or returns null. Only a backlog uses the pool. */
  private BlockPool.@Nullable Block reserve(int size) {
    if (block != null && block.bytes.remaining() < size) {
      block.release();
      block = null;
    }
    if (block == null && bytes >= BlockPool.BLOCK_BYTES) {
      block = pool.take();
    }
    if (block != null) {
      block.retain();
    }
    return block;
  }

  BlockPool pool() {
    return pool;
  }

  boolean inCallback() {
    return results.isCurrent();
  }

  synchronized long bytes() {
    return bytes;
  }

  synchronized int count() {
    return count;
  }

  /** Returns how many records have been buffered so far. */
  synchronized long accepted() {
    return accepted;
  }

  /** Returns how many buffered records have failed so far. */
  synchronized long failures() {
    return failures;
  }

  synchronized List<PendingRecord> drain() {
    List<PendingRecord> taken = incoming;
    incoming = new ArrayList<>();
    drainScheduled = taken.size() >= BURST_RECORDS;
    return taken;
  }

  void succeed(List<PendingRecord> records, IntFunction<SendResult> result) {
    for (int i = 0; i < records.size(); i++) {
      records.get(i).result().resolve(result.apply(i), null);
    }
    complete(records);
  }

  void fail(List<PendingRecord> records, SendException failure) {
    int failed = records.size();
    synchronized (this) {
      failures += failed;
    }
    results.execute(() -> log(failure, failed));
    synchronized (unreceived) {
      failure.tally = tally;
      records.forEach(record -> record.result().fail(failure, tally));
    }
    complete(records);
  }

  /** Fails a send that never entered the buffer. */
  void reject(SendFuture<SendResult> result, SendException failure) {
    synchronized (unreceived) {
      failure.tally = tally;
      result.fail(failure, tally);
    }
    result.completeExceptionally(failure);
    result.ended();
  }

  /** Throws if sends have failed since the last call, and nobody has received their errors. */
  void reportFailures() {
    FlushException error;
    synchronized (unreceived) {
      error = tally.report();
      tally = unreceived.newTally();
    }
    if (error != null) {
      throw error;
    }
  }

  static void log(SendException failure, int count) {
    String others = count > 1 ? "; " + count + " messages failed this way" : "";
    LOG.log(Level.ERROR, failure.getMessage() + others);
  }

  /** Fails the records at the head of a queue that were never sent and are {@code due}. */
  void failUnsent(
      Deque<PendingRecord> queue, Predicate<PendingRecord> due, Supplier<MqException> failure) {
    List<PendingRecord> records = new ArrayList<>();
    while (!queue.isEmpty() && due.test(queue.peek())) {
      records.add(queue.remove());
    }
    if (!records.isEmpty()) {
      fail(records, new SendException(records.get(0).topic(), failure.get(), 0, false));
    }
  }

  /**
   * Frees the records' bytes and queues their callbacks. A record is counted until its callbacks
   * are about to run, which bounds the queue. A flush ends after the callbacks.
   */
  private void complete(List<PendingRecord> records) {
    List<SendFuture<SendResult>> futures = new ArrayList<>(records.size());
    List<Generation> open = new ArrayList<>(records.size());
    long freed = 0;
    for (PendingRecord record : records) {
      futures.add(record.result());
      open.add(record.generation());
      freed += record.bodySize();
      if (record.block() != null) {
        record.block().release();
      }
    }
    synchronized (this) {
      bytes -= freed;
      wakeSender();
    }
    results.execute(
        () -> {
          synchronized (this) {
            count -= futures.size();
            wakeSender();
          }
          for (SendFuture<SendResult> future : futures) {
            results.complete(future);
            future.ended();
          }
          synchronized (this) {
            for (Generation generation : open) {
              if (--generation.open == 0) {
                notifyAll();
              }
            }
          }
        });
  }

  private void wakeSender() {
    if (turn.availablePermits() == 0) {
      notifyAll();
    }
  }

  /** Starts a flush. Returns a condition on this monitor: all earlier records have a result. */
  synchronized BooleanSupplier flushed() {
    onFlush.accept(System.nanoTime());
    generations.removeIf(generation -> generation.open == 0);
    List<Generation> awaited = List.copyOf(generations);
    generations.add(new Generation());
    return () -> awaited.stream().allMatch(generation -> generation.open == 0);
  }

  synchronized void refuseMore() {
    closed = true;
    notifyAll();
  }
}
