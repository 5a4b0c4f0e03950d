package io.pulsemq.reply;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Require;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** Sends requests and receives their replies. It is thread-safe, and callbacks can block. */
public class Requester implements AutoCloseable {
  private static final Executor CALLBACKS = Executors.newCachedThreadPool(Loop.threads("reply"));

  private final MqClient client;
  private final Partition replies;
  private final PartitionConsumer consumer;
  private final Producer producer;
  private final Map<String, CompletableFuture<ConsumerRecord>> pending = new ConcurrentHashMap<>();
  private volatile @Nullable MqException end;

  /** Creates a requester. This is the same as {@link MqClient#requester}. */
  public Requester(MqClient client, String replyTopic) {
    this.client = client;
    List<Partition> partitions = client.admin().partitions(replyTopic);
    replies = partitions.get(ThreadLocalRandom.current().nextInt(partitions.size()));
    Position start = Position.offset(client.admin().offset(replies, Position.LATEST));
    consumer = client.newConsumer().reset(Position.EARLIEST).skipDamaged(true).build();
    consumer.assign(List.of(replies), start);
    producer = client.newProducer().build();
    Loop.threads("replies").newThread(this::read).start();
  }

  /** Sends an object and reads the reply as the given type, using the client's serializer. */
  public <T> CompletableFuture<T> request(
      String topic, @Nullable Object payload, Class<T> replyType, Duration timeout) {
    return request(producer.toRecord(topic, payload), timeout)
        .thenApply(reply -> client.decode(reply, replyType));
  }

  /**
   * Sends a request without blocking, and returns the first reply. The timeout replaces the
   * message's TTL, so that no responder starts on an abandoned request.
   *
   * <p>The future fails with {@link ReplyException} if the responder failed, and with {@link
   * MqException} otherwise. After a {@code TIMEOUT}, the request may still have been processed.
   */
  public CompletableFuture<ConsumerRecord> request(ProducerRecord record, Duration timeout) {
    Require.positive("timeout", timeout);
    if (record.topic().equals(replies.topic())) {
      throw new IllegalArgumentException(
          "a request to topic '"
              + record.topic()
              + "' would be mistaken for its own reply: use a different topic for replies");
    }
    String id = UUID.randomUUID().toString();
    var reply = new CompletableFuture<ConsumerRecord>();
    pending.put(id, reply);
    reply
        .orTimeout(timeout.toNanos(), TimeUnit.NANOSECONDS)
        .whenComplete((value, failure) -> pending.remove(id));
    MqException ended = end;
    CompletableFuture<SendResult> sent =
        ended != null
            ? CompletableFuture.failedFuture(ended)
            : producer.trySend(
                record
                    .withExpiresAt(Instant.now().plus(timeout))
                    .withHeader(ReplyHeaders.TOPIC, replies.topic())
                    .withHeader(ReplyHeaders.PARTITION, Integer.toString(replies.number()))
                    .withHeader(ReplyHeaders.CORRELATION_ID, id));
    sent.whenComplete(
        (stored, failure) -> {
          if (failure != null) {
            reply.completeExceptionally(failure);
          }
        });
    var result = new CompletableFuture<ConsumerRecord>();
    reply.whenCompleteAsync(
        (value, failure) -> {
          if (failure instanceof TimeoutException) {
            result.completeExceptionally(noReply(record.topic(), sent));
          } else if (failure != null) {
            result.completeExceptionally(failure);
          } else {
            value
                .header(ReplyHeaders.ERROR)
                .ifPresentOrElse(
                    text -> result.completeExceptionally(new ReplyException(text)),
                    () -> result.complete(value));
          }
        },
        CALLBACKS);
    return result;
  }

  private static MqException noReply(String topic, CompletableFuture<SendResult> sent) {
    boolean duplicate =
        sent.thenApply(SendResult::duplicate).exceptionally(e -> false).getNow(false);
    return new MqException(
        Kind.TIMEOUT,
        "no reply to a request to topic '"
            + topic
            + (duplicate ? "', which may have been dropped as a duplicate" : "'"));
  }

  private void read() {
    while (end == null) {
      try {
        for (ConsumerRecord reply : consumer.poll(500, Deadline.FOREVER)) {
          reply
              .header(ReplyHeaders.CORRELATION_ID)
              .map(pending::get)
              .ifPresent(waiting -> waiting.complete(reply));
        }
      } catch (MqException e) {
        if (!(e instanceof PartitionException notice) || notice.stopped()) {
          fail(e);
        }
      }
    }
  }

  private void fail(MqException reason) {
    end = reason;
    pending.values().forEach(waiting -> waiting.completeExceptionally(reason));
  }

  /** Closes the requester immediately. Pending requests fail with {@code CLOSED}. */
  @Override
  public void close() {
    fail(new MqException(Kind.CLOSED, "the requester is closed"));
    consumer.close();
    producer.close(Duration.ZERO);
  }
}
