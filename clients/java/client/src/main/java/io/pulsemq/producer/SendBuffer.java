package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.Code;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.IntFunction;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Where the application's threads and the producer's meet: bounds the records without a result, and
 * completes their futures on a thread of its own, so that no callback holds up the sending.
 */
final class SendBuffer {
  private static final Logger LOG = System.getLogger(Producer.class.getName());

  private final Producer.Settings settings;
  private final CallbackThread results = new CallbackThread("results");
  private final Deque<Generation> generations = new ArrayDeque<>(List.of(new Generation()));
  private final AtomicBoolean warned = new AtomicBoolean();
  private List<PendingRecord> incoming = new ArrayList<>();
  private long bytes;
  private int count;
  private long failures;
  private boolean closed;

  /** The records between two flushes: a flush does not wait for those that come after it. */
  static final class Generation {
    private int open;
  }

  SendBuffer(Producer.Settings settings) {
    this.settings = settings;
  }

  SendFuture<SendResult> newFuture() {
    return new SendFuture<>(results, null);
  }

  /** Takes a record; true if the producer's thread has to be told. */
  boolean add(ProducerRecord record, SendFuture<SendResult> result, boolean wait) {
    byte[] body = BatchWriter.body(record.key(), record.value(), record.headers());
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
      if (!fits(body)) {
        // A callback cannot wait for room: its own thread is the one that makes it.
        Duration patience = wait && !inCallback() ? settings.deliveryTimeout() : Duration.ZERO;
        if (!Deadline.after(patience).await(this, () -> closed || fits(body))) {
          throw new MqException(
              Kind.BUFFER_FULL,
              "the producer's buffer is full (" + count + " messages, " + bytes + " bytes)");
        }
      }
      if (closed) {
        throw new MqException(Kind.CLOSED, "the producer is closed");
      }
      Generation generation = generations.getLast();
      generation.open++;
      bytes += body.length;
      count++;
      incoming.add(
          new PendingRecord(
              scheduled ? Topic.SCHEDULE_PREFIX + record.topic() : record.topic(),
              scheduled ? 0 : record.partition(),
              key,
              timestamp,
              body,
              record.attributes().any(),
              System.nanoTime(),
              generation,
              result));
      return incoming.size() == 1;
    }
  }

  private boolean fits(byte[] body) {
    return count == 0
        || count < settings.bufferRecords() && bytes + body.length <= settings.bufferBytes();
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

  /** Returns how many buffered records have failed so far. */
  synchronized long failures() {
    return failures;
  }

  synchronized List<PendingRecord> drain() {
    List<PendingRecord> taken = incoming;
    incoming = new ArrayList<>();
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
    results.execute(
        () -> {
          synchronized (this) {
            failures += failed;
          }
          log(failure, failed);
        });
    records.forEach(record -> record.result().resolve(null, failure));
    complete(records);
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
      freed += record.body().length;
    }
    synchronized (this) {
      bytes -= freed;
      notifyAll();
    }
    results.execute(
        () -> {
          synchronized (this) {
            count -= futures.size();
            notifyAll();
          }
          futures.forEach(results::complete);
          synchronized (this) {
            open.forEach(generation -> generation.open--);
            notifyAll();
          }
        });
  }

  /** A condition on this monitor: everything that was taken until now has its result. */
  synchronized BooleanSupplier flushed() {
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
