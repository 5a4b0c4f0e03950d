package io.pulsemq.reply;

import io.pulsemq.Handler;
import io.pulsemq.MqException;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.Code;
import io.pulsemq.queue.QueueMessage;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A handler for {@code QueueConsumer.handle} that replies to a {@link Requester}. A request is
 * acked once its reply is stored, so it may be processed again after a crash.
 *
 * <p>A request is rejected unless its reply topic is one of the allowed topics. Without this check,
 * a requester could write to any topic that the producer has access to.
 */
public final class Responder implements Handler<QueueMessage> {
  private final Producer producer;
  private final Service service;
  private final List<String> replyTopics;

  /** Computes the reply to a request. */
  @FunctionalInterface
  public interface Service {
    /**
     * Returns the reply's payload. The message of an exception is sent to the requester. If this
     * method nacks, snoozes or otherwise settles the job, no reply is sent.
     */
    @Nullable Object respond(QueueMessage request) throws Exception;
  }

  /** Creates a responder that replies only to the given topics. */
  public Responder(Producer producer, List<String> replyTopics, Service service) {
    if (replyTopics.isEmpty()) {
      throw new IllegalArgumentException("a responder needs at least one reply topic");
    }
    this.producer = producer;
    this.replyTopics = List.copyOf(replyTopics);
    this.service = service;
  }

  @Override
  public void handle(QueueMessage request) throws InterruptedException {
    ReplyAddress address;
    try {
      address = ReplyAddress.of(request.record(), replyTopics);
    } catch (IllegalArgumentException e) {
      request.reject(e.getMessage());
      return;
    }
    if (address.isExpired()) {
      return;
    }
    ProducerRecord reply;
    try {
      reply = address.reply(producer.toRecord(address.topic(), service.respond(request)));
    } catch (InterruptedException e) {
      throw e;
    } catch (Exception e) {
      reply = address.error(e);
    }
    try {
      if (!request.isSettled()) {
        // A restored interrupt flag would fail the wait, and the work would be repeated.
        Thread.interrupted();
        address.send(reply, producer::sendAndWait);
      }
    } catch (MqException e) {
      if (e.code() != Code.INVALID_PARTITION && e.code() != Code.BATCH_TOO_LARGE) {
        throw e;
      }
      request.reject(e.getMessage());
    }
  }
}
