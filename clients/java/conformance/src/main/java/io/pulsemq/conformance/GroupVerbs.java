package io.pulsemq.conformance;

import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.internal.Deadline;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** A consumer group. The adapter acks each read before the next one, unless it is held. */
final class GroupVerbs implements Adapter.Verbs {
  private final MqClient client;
  private final Counts counts;
  private final GroupConsumer consumer;
  private final Handling handling;
  private final boolean manual;
  private final boolean decodes;
  private final Queue<ConsumerRecord> returned = new ConcurrentLinkedQueue<>();
  private final Map<String, ConsumerRecord> held = new ConcurrentHashMap<>();
  private volatile Iterator<ConsumerRecord> records;
  private volatile ConsumerRecord last;

  GroupVerbs(MqClient client, Request options, Map<String, Adapter.Verbs> objects) {
    this.client = client;
    counts = new Counts(options);
    handling = new Handling(objects);
    manual = options.text("auto_commit").equals("false");
    decodes = options.option("decode").isPresent();
    var builder =
        client
            .newGroupConsumer(options.text("group"))
            .topics(options.text("topic"))
            .instanceId(options.text("instance"))
            .autoMark(!manual)
            .listener(counts);
    options.position("start").ifPresent(builder::start);
    options.duration("session_timeout").ifPresent(builder::sessionTimeout);
    options.duration("poll_interval").ifPresent(builder::pollInterval);
    options.duration("commit_interval").ifPresent(builder::commitInterval);
    options.number("fetch_bytes").ifPresent(builder::fetchBytes);
    options.number("buffer_bytes").ifPresent(builder::bufferBytes);
    consumer = builder.build();
    records = consumer.iterator();
  }

  @Override
  public String perform(Request request) {
    switch (request.verb()) {
      case "next" -> {
        return ConsumerVerbs.describe(next(request));
      }
      case "poll" -> {
        return Runs.poll((max, wait) -> read(request, () -> consumer.poll(max, wait)), request);
      }
      case "take" -> {
        return Runs.take(() -> next(request), request);
      }
      case "assignment" -> {
        return counts.toString();
      }
      case "handling" -> {
        return handling.state();
      }
      case "handle" -> handling.start(() -> handle(request));
      case "ack" -> ack(request);
      case "seek" -> consumer.seek(request.partition(), request.offset());
      case "pause" -> consumer.pause(request.partition());
      case "resume" -> consumer.resume(request.partition());
      case "commit" -> {
        ackReturned();
        consumer.commit();
      }
      case "close" -> consumer.close(request.timeout());
      default -> throw new UnsupportedOperationException(request.verb());
    }
    return "";
  }

  @Override
  public void ackIn(Transaction tx, Request request) {
    ConsumerRecord record = request.option("offset").map(at -> held(request, at)).orElse(last);
    returned.remove(record);
    tx.ack(consumer, record);
  }

  private ConsumerRecord next(Request request) {
    try {
      return read(request, () -> List.of(decodeNext())).getFirst();
    } catch (RuntimeException e) {
      // The exception ends the application's loop, and it starts a new one.
      records = consumer.iterator();
      throw e;
    }
  }

  private ConsumerRecord decodeNext() {
    last = records.next();
    if (decodes) {
      client.decode(last, long.class);
    }
    return last;
  }

  private List<ConsumerRecord> read(Request request, Supplier<List<ConsumerRecord>> read) {
    if (!manual) {
      ackReturned();
    }
    List<ConsumerRecord> result = read.get();
    if (request.text("hold").equals("true")) {
      result.forEach(each -> held.put(each.partition().number() + ":" + each.offset(), each));
    } else {
      returned.addAll(result);
    }
    return result;
  }

  private void ackReturned() {
    for (ConsumerRecord record; (record = returned.poll()) != null; ) {
      consumer.ack(record);
    }
  }

  private ConsumerRecord held(Request request, String offset) {
    return held.get(request.number("partition").orElse(0) + ":" + offset);
  }

  private void ack(Request request) {
    var chosen = request.list("offsets").stream().map(offset -> held(request, offset)).toList();
    if (chosen.size() == 1) {
      consumer.ack(chosen.getFirst());
    } else {
      consumer.ack(chosen);
    }
  }

  private void handle(Request request) throws Exception {
    Consumer<ConsumerRecord> send = handling.forwarder(request);
    Consumer<ConsumerRecord> forward =
        request.text("ack").equals("true") ? send.andThen(consumer::ack) : send;
    if (request.text("batches").equals("true")) {
      consumer.handleBatches(500, batch -> batch.forEach(forward));
    } else {
      consumer.handle(forward::accept);
    }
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
