package io.pulsemq.conformance;

import io.pulsemq.MqClient;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.reply.Responder;
import java.time.Duration;
import java.util.Iterator;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A worker. The adapter acks each job before the next one, unless it is held. */
final class QueueVerbs implements Adapter.Verbs {
  private final MqClient client;
  private final QueueConsumer consumer;
  private final Iterator<QueueMessage> jobs;
  private final Handling handling;
  private volatile QueueMessage last;

  /** Whether the adapter has to ack the last job. */
  private volatile boolean returned;

  QueueVerbs(MqClient client, Request options, Map<String, Adapter.Verbs> objects) {
    this.client = client;
    handling = new Handling(objects);
    var builder = client.newQueueConsumer(options.text("group")).topics(options.text("topic"));
    options.position("start").ifPresent(builder::start);
    options.duration("session_timeout").ifPresent(builder::sessionTimeout);
    options.duration("ack_timeout").ifPresent(builder::ackTimeout);
    options.number("prefetch").ifPresent(builder::prefetch);
    consumer = builder.build();
    jobs = consumer.iterator();
  }

  @Override
  public String perform(Request request) {
    switch (request.verb()) {
      case "next" -> {
        if (returned) {
          returned = false;
          last.ack();
        }
        last = jobs.next();
        returned = !request.text("hold").equals("true");
        return ConsumerVerbs.describe(last.record()) + " attempt=" + last.attempt();
      }
      case "handling" -> {
        return handling.state();
      }
      case "handle" -> handling.start(() -> handle(request));
      case "settle" -> {
        returned &= request.text("as").equals("extend");
        settle(last, request).join();
      }
      case "close" -> consumer.close(request.timeout());
      default -> throw new UnsupportedOperationException(request.verb());
    }
    return "";
  }

  @Override
  public void ackIn(Transaction tx, Request request) {
    returned = false;
    tx.ack(last);
  }

  private void handle(Request request) {
    if (request.option("via").isPresent()) {
      Consumer<ConsumerRecord> forward = handling.forwarder(request);
      consumer.handle(job -> forward.accept(job.record()));
      return;
    }
    if (request.option("reply_to").isEmpty()) {
      consumer.handle(
          long.class,
          number -> {
            if (number == 0) {
              Thread.sleep(Long.MAX_VALUE);
            }
            if (number < 0) {
              throw new IllegalArgumentException("the number is negative");
            }
          });
      return;
    }
    Responder.Service echo =
        job -> {
          if ("throw".equals(job.text())) {
            throw new IllegalArgumentException("refused");
          }
          return job.record().value();
        };
    consumer.handle(new Responder(client.newProducer().build(), request.list("reply_to"), echo));
  }

  private static CompletableFuture<Void> settle(QueueMessage message, Request request) {
    Duration delay = request.duration("delay").orElse(Duration.ZERO);
    return switch (request.text("as")) {
      case "ack" -> message.ack();
      case "nack" -> message.nack(delay, request.text("reason"));
      case "reject" -> message.reject(request.text("reason"));
      case "snooze" -> message.snooze(delay);
      case "release" -> message.release();
      case "extend" -> message.extend(delay);
      default -> throw new UnsupportedOperationException(request.text("as"));
    };
  }
}
