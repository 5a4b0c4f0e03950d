package io.pulsemq.reply;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.admin.Admin;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Declarations;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.PayloadConverter;
import io.pulsemq.internal.Payloads;
import io.pulsemq.internal.Require;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import io.pulsemq.protocol.Code;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/** Sends requests and receives their replies. It is thread-safe, and callbacks can block. */
public class Requester implements AutoCloseable {
  private static final Executor CALLBACKS = Executors.newCachedThreadPool(Loop.threads("reply"));

  private final Payloads payloads;
  private final Declarations declarations;
  private final ReplyPartition replies;
  private final PartitionConsumer consumer;
  private final Producer producer;
  private final Map<String, CompletableFuture<ConsumerRecord>> pending = new ConcurrentHashMap<>();
  private final AtomicBoolean reading = new AtomicBoolean();
  private volatile @Nullable MqException end;
  private volatile @Nullable MqException lookupFailure;

  /** Creates a requester. This is the same as {@link MqClient#requester}. */
  public Requester(MqClient client, String replyTopic) {
    Admin admin = client.admin();
    payloads = admin.payloads();
    replies = new ReplyPartition(admin, replyTopic);
    declarations = admin.declarations();
    ReplyPartition.Start start = declarations.isBrokerOptional() ? null : replies.lookUp();
    consumer = client.newConsumer().reset(Position.EARLIEST).skipDamaged(true).build();
    producer = client.newProducer().build();
    startReader(start);
  }

  private void startReader(ReplyPartition.@Nullable Start start) {
    if (end == null && reading.compareAndSet(false, true)) {
      Loop.threads("replies").newThread(() -> read(start)).start();
    }
  }

  /** Sends an object and reads the reply as the given type, using the client's serializer. */
  public <T> CompletableFuture<T> request(
      String topic, @Nullable Object payload, Class<T> replyType, Duration timeout) {
    if (payloads.serializer() instanceof PayloadConverter converter
        && converter.convertsRequest(topic, payload, replyType)) {
      var reply = request(ProducerRecord.of(topic, payloads.encodeWithConverter(payload)), timeout);
      return endWith(reply.thenApply(each -> payloads.decodeWithConverter(each, replyType)), reply);
    }
    var reply = request(producer.toRecord(topic, payload), timeout);
    return endWith(reply.thenApply(each -> payloads.decode(each, replyType)), reply);
  }

  /** Stops waiting for a reply if the application cancels or completes the result first. */
  private static <T> CompletableFuture<T> endWith(
      CompletableFuture<T> result, CompletableFuture<ConsumerRecord> reply) {
    result.whenComplete((value, failure) -> reply.cancel(false));
    return result;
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
    if (record.topic().equals(replies.topic)) {
      throw new IllegalArgumentException(
          "a request to topic '"
              + record.topic()
              + "' would be mistaken for its own reply: use a different topic for replies");
    }
    declarations.beforeUse(replies.topic);
    String id = UUID.randomUUID().toString();
    var reply = new CompletableFuture<ConsumerRecord>();
    pending.put(id, reply);
    reply.orTimeout(timeout.toNanos(), TimeUnit.NANOSECONDS);
    reply.whenComplete((value, failure) -> pending.remove(id));
    MqException ended = end;
    CompletableFuture<SendResult> sent =
        ended != null
            ? CompletableFuture.failedFuture(ended)
            : producer.trySend(
                record
                    .withExpiresAt(Instant.now().plus(timeout))
                    .withHeader(ReplyHeaders.TOPIC, replies.topic)
                    .withHeader(ReplyHeaders.PARTITION, Integer.toString(replies.number()))
                    .withHeader(ReplyHeaders.CORRELATION_ID, id));
    startReader(null);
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
    return endWith(result, reply);
  }

  private MqException noReply(String topic, CompletableFuture<SendResult> sent) {
    boolean duplicate =
        sent.thenApply(SendResult::duplicate).exceptionally(e -> false).getNow(false);
    return new MqException(
        Kind.TIMEOUT,
        "no reply to a request to topic '"
            + topic
            + (duplicate ? "', which may have been dropped as a duplicate" : "'"),
        lookupFailure);
  }

  /** Assigns the reply partition. If it is not known yet, waits for the broker and the topic. */
  private Partition assign(ReplyPartition.@Nullable Start known) {
    Backoff backoff = Backoff.reconnect();
    while (end == null) {
      try {
        ReplyPartition.Start start = known != null ? known : replies.lookUp();
        consumer.assign(List.of(start.partition()), start.position());
        lookupFailure = null;
        backoff.reset();
        return start.partition();
      } catch (MqException e) {
        if (!e.retriable() && e.code() != Code.UNKNOWN_TOPIC) {
          throw e;
        }
        lookupFailure = e;
        Deadline.after(backoff.next("the lookup of topic '" + replies.topic + "'", e)).sleep();
      }
    }
    throw end;
  }

  /** Reads until an error, which fails the pending requests. The next request starts over. */
  private void read(ReplyPartition.@Nullable Start start) {
    try {
      Partition partition = assign(start);
      try {
        while (end == null) {
          pollReplies();
        }
      } finally {
        consumer.unassign(partition);
      }
    } catch (MqException e) {
      replies.reset();
      reading.set(false);
      fail(e);
    }
  }

  private void pollReplies() {
    try {
      for (ConsumerRecord reply : consumer.poll(500, Deadline.FOREVER)) {
        reply
            .header(ReplyHeaders.CORRELATION_ID)
            .map(pending::get)
            .ifPresent(waiting -> waiting.complete(reply));
      }
    } catch (PartitionException e) {
      if (e.stopped()) {
        throw e;
      }
    }
  }

  private void fail(MqException reason) {
    if (reason.kind() == Kind.CLOSED) {
      end = reason;
    }
    List.copyOf(pending.values()).forEach(waiting -> waiting.completeExceptionally(reason));
  }

  /** Closes the requester immediately. Pending requests fail with {@code CLOSED}. */
  @Override
  public void close() {
    fail(new MqException(Kind.CLOSED, "the requester is closed"));
    consumer.close();
    producer.close(Duration.ZERO);
  }
}
