package io.pulsemq.producer;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.Compression;
import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Metadata;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.TransactionWrite;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.Acks;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.ProduceRequest;
import io.pulsemq.protocol.ProduceResponse;
import io.pulsemq.protocol.ReplayChecks;
import io.pulsemq.protocol.TransactionRef;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * The buffered messages of a transaction, for internal use. Applications call {@link
 * io.pulsemq.Transaction#send(ProducerRecord)}.
 */
public final class TransactionBatches {
  private static final Logger LOG = ClientLogger.of(Producer.class);
  private static final AtomicBoolean WARNED = new AtomicBoolean();
  private static final int BATCH_BYTES_MAX = 256 << 10;

  /** How far the broker lets a replayed job exceed the size limit, for its extra header. */
  private static final int REPLAY_ROOM_BYTES = 1 << 10;

  private static final int BATCH_RECORDS_MAX = 8192;
  private static final int BUFFER_BYTES_MAX = 4 << 20;

  private final Cluster cluster;
  private final @Nullable ReplayChecks replay;
  private final Map<Partition, Batch> batches = new HashMap<>();

  /** For each topic, the partition of the messages without a key. */
  private final Map<String, Integer> sticky = new HashMap<>();

  private long bytes;

  private record Message(
      long timestamp, byte[] body, boolean hasAttributes, CompletableFuture<SendResult> result)
      implements BatchWriter.Entry {}

  private static final class Batch {
    final List<Message> messages = new ArrayList<>();
    long bytes;

    /** The sequence number of the first buffered message. */
    int sequence;

    @Nullable Upload upload;
  }

  /** Creates an empty buffer. */
  public TransactionBatches(Cluster cluster) {
    this(cluster, null);
  }

  /** Creates an empty buffer for a replay of dead letters, unless {@code replay} is null. */
  public TransactionBatches(Cluster cluster, @Nullable ReplayChecks replay) {
    this.cluster = cluster;
    this.replay = replay;
  }

  /** Returns whether no message is buffered. */
  public boolean isEmpty() {
    return bytes == 0;
  }

  /** Buffers a message. If it does not fit, {@code flush} must first send the {@link #writes}. */
  public void add(ProducerRecord original, Runnable flush) {
    cluster.declarations().beforeUse(original.topic());
    var result = new CompletableFuture<SendResult>();
    try {
      ProducerRecord record = cluster.settings().interceptor().onSend(original, result);
      Message message = encode(record, result);
      Batch batch = batches.computeIfAbsent(partition(record), key -> new Batch());
      int size = message.body.length + BatchWriter.RECORD_OVERHEAD_BYTES;
      if (bytes > 0 && bytes + size > BUFFER_BYTES_MAX
          || batch.bytes > 0 && batch.bytes + size > BATCH_BYTES_MAX
          || batch.messages.size() == BATCH_RECORDS_MAX) {
        flush.run();
        report(null);
      }
      batch.messages.add(message);
      batch.bytes += size;
      bytes += size;
    } catch (RuntimeException e) {
      result.completeExceptionally(e);
      throw e;
    }
  }

  private static Message encode(ProducerRecord record, CompletableFuture<SendResult> result) {
    if (record.attributes().scheduled()) {
      throw new MqException(
          Code.INVALID_REQUEST,
          "a message for topic '"
              + record.topic()
              + "' has a delay or delivery time, which a transaction does not support: send a job"
              + " whose handler schedules the message");
    }
    String warning = record.attributes().warning();
    if (warning != null && WARNED.compareAndSet(false, true)) {
      LOG.log(Level.WARNING, warning);
    }
    return new Message(
        record.timestamp() < 0 ? System.currentTimeMillis() : record.timestamp(),
        BatchWriter.body(record.key(), record.value(), record.headers()),
        record.attributes().any(),
        result);
  }

  private Partition partition(ProducerRecord record) {
    String name = record.topic();
    Metadata metadata = cluster.metadata();
    Topic topic = metadata.recent(name);
    int number = record.partition();
    if (topic == null || number >= topic.size()) {
      Deadline deadline = Deadline.after(cluster.settings().requestTimeout());
      topic = cluster.retry(new Partition(name, 0), deadline, () -> metadata.refresh(name));
    }
    int count = topic.size();
    if (number >= count) {
      throw topic.lacks(number);
    }
    if (number < 0) {
      byte[] key = record.placedBy();
      number =
          key != null
              ? Partitioner.MURMUR2.partition(key, count)
              : sticky.computeIfAbsent(name, absent -> ThreadLocalRandom.current().nextInt(count));
    }
    return new Partition(name, number);
  }

  /** Returns the requests that write the buffered messages. */
  public List<TransactionWrite> writes(TransactionRef ref) {
    List<TransactionWrite> writes = new ArrayList<>();
    batches.forEach(
        (partition, batch) -> {
          if (!batch.messages.isEmpty()) {
            batch.upload = new Upload(partition, batch, ref);
            writes.add(new TransactionWrite(partition, batch.upload::send));
          }
        });
    return writes;
  }

  /** Empties the buffer and gives interceptors the results. The failure is null on success. */
  public void report(@Nullable Throwable failure) {
    for (Batch batch : batches.values()) {
      for (int i = 0; i < batch.messages.size(); i++) {
        CompletableFuture<SendResult> result = batch.messages.get(i).result;
        if (failure == null) {
          result.complete(batch.upload.stored.get(i));
        } else {
          result.completeExceptionally(failure);
        }
      }
      batch.sequence = (batch.sequence + batch.messages.size()) & Integer.MAX_VALUE;
      batch.messages.clear();
      batch.bytes = 0;
      batch.upload = null;
    }
    bytes = 0;
  }

  /** Writes one batch under one name. A batch that is too large is written in parts, in order. */
  private final class Upload {
    private final Partition partition;
    private final List<Message> messages;
    private final int sequence;
    private final TransactionRef ref;
    private final List<SendResult> stored = new ArrayList<>();
    private int partSize;

    Upload(Partition partition, Batch batch, TransactionRef ref) {
      this.partition = partition;
      this.ref = ref;
      messages = List.copyOf(batch.messages);
      sequence = batch.sequence;
      partSize = messages.size();
    }

    CompletableFuture<Void> send(Cluster.Route route) {
      if (stored.size() == messages.size()) {
        return completedFuture(null);
      }
      List<Message> part =
          messages.subList(stored.size(), Math.min(messages.size(), stored.size() + partSize));
      return produce(route, part)
          .handle(
              (answer, error) -> {
                if (error == null) {
                  record(part, answer);
                } else if (Loop.unwrap(error).code() == Code.BATCH_TOO_LARGE && part.size() > 1) {
                  partSize = part.size() / 2;
                } else {
                  throw Loop.unwrap(error);
                }
                return route;
              })
          .thenCompose(this::send);
    }

    private CompletableFuture<ProduceResponse> produce(Cluster.Route route, List<Message> part) {
      int base = (sequence + stored.size()) & Integer.MAX_VALUE;
      ByteBuffer batch =
          BatchWriter.build(
              part,
              Compression.NONE,
              new BatchWriter.Sequence(ref.producerId(), ref.producerEpoch(), base));
      long limit = route.connection().hello().limits().batchBytesMax();
      if (batch.remaining() > limit + REPLAY_ROOM_BYTES) {
        // The broker would close the connection, which other partitions share.
        return failedFuture(
            new MqException(
                Code.BATCH_TOO_LARGE,
                batch.remaining() + " bytes exceeds the broker's batch limit of " + limit));
      }
      long timeout = cluster.settings().requestTimeout().toMillis();
      int number = partition.number();
      var request =
          new ProduceRequest(
              route.topicId(), number, Cluster.NO_EPOCH, Acks.DURABLE, timeout, ref, replay, batch);
      return route
          .connection()
          .call(new Call<>(Command.PRODUCE, request::write, ProduceResponse::read, timeout));
    }

    private void record(List<Message> part, ProduceResponse answer) {
      SendResult.Durability[] levels = SendResult.Durability.values();
      for (int i = 0; i < part.size(); i++) {
        stored.add(
            new SendResult(
                partition,
                answer.baseOffset() < 0 ? -1 : answer.baseOffset() + i,
                answer.appendTimeMs() < 0 ? part.get(i).timestamp : answer.appendTimeMs(),
                levels[Math.min(answer.durability(), levels.length - 1)],
                answer.duplicate(),
                false));
      }
    }
  }
}
