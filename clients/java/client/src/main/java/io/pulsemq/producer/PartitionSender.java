package io.pulsemq.producer;

import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.internal.batch.RecordBatch;
import io.pulsemq.protocol.Acks;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Limits;
import io.pulsemq.protocol.ProduceRequest;
import io.pulsemq.protocol.ProduceResponse;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.EnumSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * Sends the records of one partition in order, and each once: "Producing" in
 * docs/protocol/behaviour.md. Answers are acted on in the order of the batches, and a failure only
 * when nothing is in flight, so that there is one case to decide: the first batch has failed.
 */
final class PartitionSender {
  private static final int IN_FLIGHT_MAX = 5;
  private static final int CORRUPTIONS_MAX = 3;
  // The broker doesn't count a delayed message's scheduling headers toward its size limit.
  private static final int SCHEDULE_ROOM_BYTES = 128;
  private static final Set<Code> UNSURE =
      EnumSet.of(
          Code.TIMED_OUT, Code.SHUTTING_DOWN, Code.PARTITION_UNAVAILABLE, Code.STORAGE_ERROR);
  private static final ProduceResponse OLD_DUPLICATE = new ProduceResponse(-1, -1, -1, 0, true);
  private static final ByteBuffer NO_BYTES = ByteBuffer.allocate(0);

  private final ProducerContext context;
  private final Partition partition;
  private final Linger.Entry linger;
  private final Deque<PendingRecord> waiting = new ArrayDeque<>();
  private final Deque<PendingBatch> batches = new ArrayDeque<>();
  private final Backoff backoff = Backoff.retry();
  private long waitingBytes;
  private long batchBytes;
  private int inFlight;
  private UUID topicId = Topic.NO_ID;
  private @Nullable Connection connection;
  private BatchWriter.@Nullable Sequence next;

  /** Null after a success. While it is not, one batch goes ahead alone. */
  private @Nullable MqException lastFailure;

  /** A pause, a connection, an id or metadata is awaited. */
  private boolean suspended;

  PartitionSender(ProducerContext context, Partition partition) {
    this.context = context;
    this.partition = partition;
    linger = context.linger().add(this::advance);
    batchBytes = context.settings().batchBytes();
  }

  /** Queues a record. Returns whether it opens or fills a batch, which calls for an advance. */
  boolean add(PendingRecord record) {
    boolean wasFull = hasFullBatch();
    waiting.add(record);
    waitingBytes += record.size();
    return waiting.size() == 1 || !wasFull && hasFullBatch();
  }

  boolean hasFullBatch() {
    return waitingBytes >= batchBytes || waiting.size() >= context.settings().batchRecords();
  }

  boolean isGathering() {
    return !waiting.isEmpty() && lastFailure == null;
  }

  /** Does whatever can be done now. */
  void advance() {
    linger.stopWaiting();
    while (!batches.isEmpty()
        && !batches.peek().inFlight
        && (batches.peek().answer != null || batches.peek().isReported())) {
      batches.remove().report(context.buffer(), partition, null);
    }
    if (suspended || batches.isEmpty() && waiting.isEmpty()) {
      return;
    }
    boolean failed = anyBatch(batch -> batch.failure != null);
    if (!failed && connection != null && connection.isOpen() && next != null) {
      send(connection);
    } else if (inFlight > 0) {
      return;
    } else if (failed) {
      recover(batches.peek());
      context.loop().execute(this::advance);
    } else if (connection == null || !connection.isOpen()) {
      suspend(context.cluster().leader(partition, Lane.PRODUCE), this::connected);
    } else {
      suspend(context.ids().begin(partition), first -> next = first);
    }
  }

  private <T> void suspend(CompletableFuture<T> awaited, Consumer<T> then) {
    suspended = true;
    context
        .loop()
        .when(
            awaited,
            value -> {
              then.accept(value);
              resume();
            },
            failure -> {
              if (failure.retriable() || failure.code() == Code.INTERNAL) {
                pause(failure);
              } else {
                failAll(failure);
                resume();
              }
            });
  }

  private void pause(MqException failure) {
    suspended = true;
    lastFailure = failure;
    connection = null;
    context
        .loop()
        .after(context.cluster().metadata().recover(partition, failure, backoff), this::resume);
  }

  private void resume() {
    suspended = false;
    advance();
  }

  private void connected(Cluster.Route route) {
    connection = route.connection();
    batchBytes = Math.min(batchBytes, connection.hello().limits().batchBytesMax());
    if (!route.topicId().equals(topicId)) {
      topicId = route.topicId();
      renumber();
    }
  }

  private void send(Connection to) {
    Limits limits = to.hello().limits();
    int window =
        lastFailure != null ? 1 : Math.min(IN_FLIGHT_MAX, limits.producerBatchesInFlightMax());
    while (batches.size() < window && !anyBatch(batch -> batch.maybeStored) && isBatchDue()) {
      batches.add(gather(limits));
    }
    int position = 0;
    for (PendingBatch batch : batches) {
      if (position++ < window && !batch.inFlight && batch.answer == null && !batch.isReported()) {
        transmit(batch, to);
      }
    }
  }

  private boolean anyBatch(Predicate<PendingBatch> condition) {
    for (PendingBatch batch : batches) {
      if (condition.test(batch)) {
        return true;
      }
    }
    return false;
  }

  private boolean isBatchDue() {
    return !waiting.isEmpty()
        && (hasFullBatch() || linger.isDue(waiting.peek().sentNanos(), batches.isEmpty()));
  }

  private PendingBatch gather(Limits limits) {
    long countMax = Math.min(context.settings().batchRecords(), limits.batchRecordsMax());
    long expected = Math.min(waiting.size(), batchBytes / waiting.peek().size());
    List<PendingRecord> records = new ArrayList<>((int) Math.min(countMax, expected));
    long bytes = 0;
    do {
      bytes += waiting.peek().size();
      records.add(waiting.remove());
    } while (!waiting.isEmpty()
        && records.size() < countMax
        && RecordBatch.HEADER_BYTES + bytes + waiting.peek().size() <= batchBytes);
    waitingBytes -= bytes;
    return new PendingBatch(records);
  }

  private void transmit(PendingBatch batch, Connection to) {
    if (batch.sequence == null) {
      batch.sequence = Objects.requireNonNull(next);
      next =
          new BatchWriter.Sequence(
              next.producerId(),
              next.producerEpoch(),
              (next.base() + batch.records.size()) & Integer.MAX_VALUE);
    }
    int capacity = BatchWriter.capacity(batch.records);
    BlockPool.Block block = blockFor(capacity);
    ByteBuffer bytes = block == null ? ByteBuffer.allocate(capacity) : block.bytes;
    BatchWriter.build(batch.records, context.settings().compression(), batch.sequence, bytes);
    if (block != null && !fitsBlock(bytes.remaining())) {
      // A well-compressed batch must not keep a whole block until it is acknowledged.
      bytes = ByteBuffer.allocate(bytes.remaining()).put(bytes).flip();
      block.release();
      block = null;
    }
    long bytesMax = to.hello().limits().batchBytesMax();
    CompletableFuture<ProduceResponse> answer;
    if (bytes.remaining() > bytesMax + SCHEDULE_ROOM_BYTES) {
      // The broker would end the connection, which other partitions share.
      answer =
          failedFuture(
              new MqException(
                  Code.BATCH_TOO_LARGE,
                  bytes.remaining() + " bytes exceeds the broker's batch limit of " + bytesMax));
    } else {
      int timeout =
          batch
              .records
              .get(0)
              .after(context.settings().deliveryTimeout())
              .atMost(context.cluster().settings().requestTimeout())
              .timeoutMillis();
      answer = call(to, bytes, timeout);
      batch.attempts++;
    }
    if (block != null) {
      releaseAfter(answer, block);
    }
    batch.inFlight = true;
    inFlight++;
    linger.setBusy(true);
    context
        .loop()
        .when(answer, stored -> stored(batch, stored), failure -> refused(batch, failure));
  }

  /** Sends a request. The batch is its last field, so the connection can write it in place. */
  private CompletableFuture<ProduceResponse> call(Connection to, ByteBuffer batch, int timeout) {
    var head =
        new ProduceRequest(
            topicId, partition.number(), Cluster.NO_EPOCH, Acks.DURABLE, timeout, NO_BYTES);
    return to.call(new Call<>(Command.PRODUCE, head::write, ProduceResponse::read, timeout), batch);
  }

  /** Returns a pooled block, or null if none is left or the size is a poor fit. */
  private BlockPool.@Nullable Block blockFor(int size) {
    return fitsBlock(size) ? context.requestPool().take() : null;
  }

  private static boolean fitsBlock(int size) {
    return size > BlockPool.BLOCK_BYTES / 8 && size <= BlockPool.BLOCK_BYTES;
  }

  /** Only a response proves that the connection has finished writing the block. */
  private static void releaseAfter(CompletableFuture<?> answer, BlockPool.Block block) {
    answer.whenComplete(
        (stored, failure) -> {
          if (failure == null) {
            block.release();
          } else {
            block.discard();
          }
        });
  }

  private void stored(PendingBatch batch, ProduceResponse answer) {
    batch.answer = answer;
    lastFailure = null;
    backoff.reset();
    attemptEnded(batch);
  }

  private void refused(PendingBatch batch, MqException failure) {
    if (failure.code() == Code.DUPLICATE_SEQUENCE) {
      stored(batch, OLD_DUPLICATE);
      return;
    }
    batch.failure = failure;
    batch.maybeStored |= failure.kind() != Kind.REFUSED || UNSURE.contains(failure.code());
    attemptEnded(batch);
  }

  private void attemptEnded(PendingBatch batch) {
    batch.inFlight = false;
    inFlight--;
    linger.setBusy(inFlight > 0);
    advance();
    context.linger().sendOldest();
  }

  /** Decides about the first batch. Those behind it are sent again, whatever they were told. */
  private void recover(PendingBatch first) {
    MqException failure = first.failure;
    batches.forEach(batch -> batch.failure = null);
    if (failure == null) {
      return;
    }
    boolean repeated = lastFailure != null;
    lastFailure = failure;
    switch (failure.code()) {
      case UNKNOWN_TOPIC -> lookUp(failure);
      case BATCH_TOO_LARGE -> halve(first, failure);
      case INVALID_REQUEST -> sift(first, failure, record -> record.keyHash() < 0);
      case INVALID_TIMESTAMP -> {
        long latest = first.records.stream().mapToLong(PendingRecord::timestamp).max().orElse(0);
        sift(first, failure, record -> record.timestamp() == latest);
      }
      case OUT_OF_ORDER_SEQUENCE, UNKNOWN_PRODUCER -> {
        if (failure.code() == Code.UNKNOWN_PRODUCER) {
          failUnsure(failure);
        }
        renumber();
        if (repeated) {
          pause(failure);
        }
      }
      case INVALID_PRODUCER_EPOCH -> {
        fail(first, failure);
        failUnsure(failure);
        renumber();
      }
      default -> {
        if (failure.retriable()
            || failure.code() == Code.CORRUPT_BATCH && first.corruptions++ < CORRUPTIONS_MAX) {
          pause(failure);
        } else {
          fail(first, failure);
        }
      }
    }
  }

  private void lookUp(MqException failure) {
    connection = null;
    suspend(
        context.cluster().metadata().refresh(partition.topic()),
        topic -> {
          if (topic.id().equals(topicId)) {
            failAll(failure);
          }
        });
  }

  private void halve(PendingBatch first, MqException failure) {
    int count = first.records.size();
    if (count == 1 || first.maybeStored) {
      fail(first, failure);
      return;
    }
    if (failure.code() == Code.BATCH_TOO_LARGE) {
      long limit = failure.details().limit();
      batchBytes = limit > 0 ? Math.min(batchBytes, limit) : batchBytes / 2;
    }
    batches.remove();
    batches.addFirst(new PendingBatch(first.records.subList(count / 2, count)));
    batches.addFirst(new PendingBatch(first.records.subList(0, count / 2)));
    renumber();
  }

  private void sift(PendingBatch first, MqException failure, Predicate<PendingRecord> blamed) {
    if (first.hasAttributes()) { // Only the broker knows which of them it refuses.
      halve(first, failure);
      return;
    }
    var parts = first.records.stream().collect(Collectors.partitioningBy(blamed));
    if (first.maybeStored || parts.get(true).isEmpty() || parts.get(false).isEmpty()) {
      fail(first, failure);
      return;
    }
    context
        .buffer()
        .fail(
            parts.get(true),
            new SendException(partition.toString(), failure, first.attempts, false));
    batches.remove();
    batches.addFirst(new PendingBatch(parts.get(false)));
    renumber();
  }

  /** Only when it is certain that none of the batches without a result is stored. */
  private void renumber() {
    next = null;
    for (PendingBatch batch : batches) {
      batch.sequence = null;
      batch.maybeStored = false;
    }
  }

  private void fail(PendingBatch batch, MqException failure) {
    batch.report(context.buffer(), partition, failure);
  }

  private void failUnsure(MqException failure) {
    batches.stream().filter(batch -> batch.maybeStored).forEach(batch -> fail(batch, failure));
  }

  void expire() {
    if (batches.isEmpty() && waiting.isEmpty()) {
      return;
    }
    failWhere(context::expired, () -> context.timeout(lastFailure));
    advance();
  }

  void failAll(MqException failure) {
    failWhere(record -> true, () -> failure);
  }

  private void failWhere(Predicate<PendingRecord> due, Supplier<MqException> failure) {
    for (PendingBatch batch : batches) {
      if (!batch.isReported() && due.test(batch.records.get(0))) {
        fail(batch, failure.get());
      }
    }
    int before = waiting.size();
    context.buffer().failUnsent(waiting, due, failure);
    if (waiting.size() != before) {
      waitingBytes = waiting.stream().mapToLong(PendingRecord::size).sum();
    }
  }
}
