package io.pulsemq.reply;

import io.pulsemq.MqException;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.Code;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** The destination of a reply. Frameworks use this class; applications use {@link Responder}. */
public final class ReplyAddress {
  private static final int ERROR_CHARS_MAX = 1024;

  private final String topic;
  private final int partition;
  private final long expiresAt;
  private final byte @Nullable [] correlationId;

  private ReplyAddress(String topic, ConsumerRecord request) {
    this.topic = topic;
    partition = (int) number(request, ReplyHeaders.PARTITION, Integer.MAX_VALUE);
    expiresAt = number(request, "mq-expires-at", 9_000_000_000_000L);
    correlationId =
        request.headers().stream()
            .filter(header -> header.name().equals(ReplyHeaders.CORRELATION_ID))
            .reduce((earlier, later) -> later)
            .map(RecordHeader::value)
            .orElse(null);
  }

  /** Returns whether a message asks for a reply. */
  public static boolean isRequest(ConsumerRecord record) {
    return record.header(ReplyHeaders.TOPIC).isPresent();
  }

  /**
   * Reads the address from a request's headers.
   *
   * @throws IllegalArgumentException if a header is invalid, or the reply topic is not allowed
   */
  public static ReplyAddress of(ConsumerRecord request, List<String> allowedTopics) {
    String topic = request.header(ReplyHeaders.TOPIC).orElse("");
    if (!allowedTopics.contains(topic)) {
      throw new IllegalArgumentException(
          "header reply-to is '%.255s': must be one of %s"
              .formatted(topic.replaceAll("\\p{Cntrl}", "?"), allowedTopics));
    }
    return new ReplyAddress(topic, request);
  }

  /** Returns -1 if the header is missing. */
  private static long number(ConsumerRecord request, String name, long max) {
    String text = request.header(name).orElse(null);
    if (text != null && (!text.matches("[0-9]{1,18}") || Long.parseLong(text) > max)) {
      throw new IllegalArgumentException("header " + name + " must be a number from 0 to " + max);
    }
    return text == null ? -1 : Long.parseLong(text);
  }

  /** Returns the reply topic. */
  public String topic() {
    return topic;
  }

  /** Returns whether the requester has stopped waiting. */
  public boolean isExpired() {
    return expiresAt > 0 && expiresAt <= System.currentTimeMillis();
  }

  /** Turns a message for {@link #topic} into a reply, which expires with its request. */
  public ProducerRecord reply(ProducerRecord message) {
    var reply = message.withHeader(ReplyHeaders.CORRELATION_ID, correlationId);
    if (partition >= 0) {
      reply = reply.withPartition(partition);
    }
    return expiresAt > 0 ? reply.withExpiresAt(Instant.ofEpochMilli(expiresAt)) : reply;
  }

  /** Creates a reply that makes the request fail with the exception's message. */
  public ProducerRecord error(Exception failure) {
    String text = Objects.requireNonNullElse(failure.getMessage(), failure.getClass().getName());
    return reply(ProducerRecord.of(topic, (byte[]) null))
        .withHeader(
            ReplyHeaders.ERROR, text.substring(0, Math.min(text.length(), ERROR_CHARS_MAX)));
  }

  /** Sends a reply unless it has expired. A reply that is too large is replaced with an error. */
  public void send(ProducerRecord reply, Consumer<ProducerRecord> sendAndWait) {
    try {
      if (!isExpired()) {
        sendAndWait.accept(reply);
      }
    } catch (MqException e) {
      if (e.code() != Code.BATCH_TOO_LARGE) {
        throw e;
      }
      sendAndWait.accept(error(new ReplyException("the reply is too large: " + e.getMessage())));
    }
  }
}
