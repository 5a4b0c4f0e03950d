package io.pulsemq.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.internal.Deadline;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.reply.Responder;
import io.pulsemq.serialization.DeserializationException;
import java.time.Duration;
import java.util.Iterator;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/** The three ways of reading. */
final class ConsumerVerbs {
  private ConsumerVerbs() {}

  private record Ackable(Adapter.Verbs verbs, Consumer<Transaction> ack) implements Adapter.Verbs {
    @Override
    public String perform(Request request) {
      return verbs.perform(request);
    }

    @Override
    public void ackIn(Transaction tx) {
      ack.accept(tx);
    }
  }

  static Adapter.Verbs consumer(MqClient client, Request options) {
    var builder = client.newConsumer().push(options.text("mode").equals("push"));
    options.position("reset").ifPresent(builder::reset);
    options.number("fetch_bytes").ifPresent(builder::fetchBytes);
    options.number("buffer_bytes").ifPresent(builder::bufferBytes);
    PartitionConsumer consumer = builder.build();
    consumer.assign(
        client.admin().partitions(options.text("topic")),
        options.position("start").orElse(Position.EARLIEST));
    return request -> {
      switch (request.verb()) {
        case "next" -> {
          return describe(consumer.iterator().next());
        }
        case "poll" -> {
          return Runs.poll(consumer::poll, request);
        }
        case "take" -> {
          return Runs.take(consumer.iterator(), request);
        }
        case "seek" -> consumer.seek(request.partition(), request.offset());
        case "pause" -> consumer.pause(request.partition());
        case "resume" -> consumer.resume(request.partition());
        case "close" -> consumer.close();
        default -> throw new UnsupportedOperationException(request.verb());
      }
      return "";
    };
  }

  static Adapter.Verbs group(MqClient client, Request options) {
    var counts = new Counts(options);
    var builder =
        client
            .newGroupConsumer(options.text("group"))
            .topics(options.text("topic"))
            .instanceId(options.text("instance"))
            .autoMark(!options.text("auto_commit").equals("false"))
            .listener(counts);
    options.position("start").ifPresent(builder::start);
    options.duration("session_timeout").ifPresent(builder::sessionTimeout);
    options.duration("poll_interval").ifPresent(builder::pollInterval);
    options.duration("commit_interval").ifPresent(builder::commitInterval);
    options.number("fetch_bytes").ifPresent(builder::fetchBytes);
    options.number("buffer_bytes").ifPresent(builder::bufferBytes);
    GroupConsumer consumer = builder.build();
    var last = new AtomicReference<ConsumerRecord>();
    return new Ackable(
        groupVerbs(client, options, consumer, counts, last), tx -> tx.ack(consumer, last.get()));
  }

  private static Adapter.Verbs groupVerbs(
      MqClient client,
      Request options,
      GroupConsumer consumer,
      Counts counts,
      AtomicReference<ConsumerRecord> last) {
    var records = new AtomicReference<>(consumer.iterator());
    return request -> {
      switch (request.verb()) {
        case "next" -> {
          ConsumerRecord record = records.get().next();
          last.set(record);
          try {
            options.option("decode").ifPresent(json -> client.decode(record, long.class));
          } catch (DeserializationException e) {
            // The exception ends the application's loop, and it starts a new one.
            records.set(consumer.iterator());
            throw e;
          }
          return describe(record);
        }
        case "poll" -> {
          return Runs.poll(consumer::poll, request);
        }
        case "take" -> {
          return Runs.take(records.get(), request);
        }
        case "assignment" -> {
          return counts.toString();
        }
        case "seek" -> consumer.seek(request.partition(), request.offset());
        case "pause" -> consumer.pause(request.partition());
        case "resume" -> consumer.resume(request.partition());
        case "commit" -> consumer.commit();
        case "close" -> consumer.close(request.timeout());
        default -> throw new UnsupportedOperationException(request.verb());
      }
      return "";
    };
  }

  static Adapter.Verbs queue(MqClient client, Request options) {
    var builder = client.newQueueConsumer(options.text("group")).topics(options.text("topic"));
    options.position("start").ifPresent(builder::start);
    options.duration("session_timeout").ifPresent(builder::sessionTimeout);
    options.duration("ack_timeout").ifPresent(builder::ackTimeout);
    options.number("prefetch").ifPresent(builder::prefetch);
    QueueConsumer consumer = builder.build();
    var last = new AtomicReference<QueueMessage>();
    return new Ackable(queueVerbs(client, consumer, last), tx -> tx.ack(last.get()));
  }

  private static Adapter.Verbs queueVerbs(
      MqClient client, QueueConsumer consumer, AtomicReference<QueueMessage> last) {
    Iterator<QueueMessage> messages = consumer.iterator();
    var loop = new AtomicReference<CompletableFuture<Void>>();
    return request -> {
      switch (request.verb()) {
        case "next" -> {
          last.set(messages.next());
          return describe(last.get().record()) + " attempt=" + last.get().attempt();
        }
        case "handle" -> {
          Executor thread = task -> new Thread(task).start();
          loop.set(CompletableFuture.runAsync(() -> handle(client, consumer, request), thread));
        }
        case "handling" -> {
          return loop.get()
              .handle((done, error) -> error == null ? "NONE" : Adapter.name(error.getCause()))
              .thenApply(name -> "running=false ended=" + name)
              .getNow("running=true");
        }
        case "settle" -> settle(last.get(), request).join();
        case "close" -> consumer.close(request.timeout());
        default -> throw new UnsupportedOperationException(request.verb());
      }
      return "";
    };
  }

  private static void handle(MqClient client, QueueConsumer consumer, Request request) {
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

  private static String describe(ConsumerRecord record) {
    return "partition=%s offset=%s timestamp=%s key=%s value=%s headers=%s"
        .formatted(
            record.partition().number(),
            record.offset(),
            record.timestamp(),
            Request.hex(record.key()),
            Request.hex(record.value()),
            Request.join(
                record.headers(),
                each ->
                    Request.hex(each.name().getBytes(UTF_8)) + ":" + Request.hex(each.value())));
  }

  private static final class Counts implements RebalanceListener {
    private final String callbacks;
    private final Duration assignDelay;
    private int assigned;
    private int revoked;
    private int lost;

    Counts(Request options) {
      callbacks = options.text("callbacks");
      assignDelay = options.duration("assign_delay").orElse(Duration.ZERO);
    }

    private void failIfAsked() {
      if (callbacks.startsWith("throw")) {
        throw new IllegalStateException("the callback failed");
      }
    }

    @Override
    public void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {
      synchronized (this) {
        assigned += partitions.size();
      }
      Deadline.after(assignDelay).sleep();
      if (!callbacks.equals("throw_on_revoke")) {
        failIfAsked();
      }
    }

    @Override
    public synchronized void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {
      revoked += partitions.size();
      failIfAsked();
    }

    @Override
    public synchronized void onLost(GroupConsumer consumer, Set<Partition> partitions) {
      lost += partitions.size();
      failIfAsked();
    }

    @Override
    public synchronized String toString() {
      return "owned=" + (assigned - revoked - lost) + " revoked=" + revoked + " lost=" + lost;
    }
  }
}
