package io.pulsemq.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.Transaction;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.producer.SendException;
import io.pulsemq.protocol.Code;
import io.pulsemq.queue.MaybeSettledException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.BufferPoolMXBean;
import java.lang.management.ManagementFactory;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;

/** Turns the lines of clients/conformance/README.md into calls of the public API. */
public final class Adapter {
  private final Map<String, MqClient> clients = new ConcurrentHashMap<>();
  private final Map<String, Verbs> objects = new ConcurrentHashMap<>();
  private volatile long markedBytes;

  /** What can be done with one object. */
  interface Verbs {
    String perform(Request request);

    /** Acknowledges the job or record from the last {@code next}, or a held record. */
    default void ackIn(Transaction tx, Request request) {
      throw new UnsupportedOperationException("ack");
    }
  }

  private Adapter() {}

  /** Serves standard input until it ends. */
  public static void main(String[] args) {
    var adapter = new Adapter();
    Executor threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in, UTF_8))
        .lines()
        .map(Request::parse)
        .forEach(
            request ->
                threads.execute(
                    () ->
                        System.out.println(
                            (request.id() + " " + adapter.answer(request)).strip())));
    System.exit(0);
  }

  private String answer(Request request) {
    try {
      return perform(request);
    } catch (RuntimeException thrown) {
      Throwable e = thrown instanceof CompletionException ? thrown.getCause() : thrown;
      return "error="
          + name(e)
          + " retriable="
          + (e instanceof MqException known && known.retriable())
          + (e instanceof PartitionException one ? " stopped=" + one.stopped() : "")
          + " maybe_settled="
          + (e instanceof MaybeSettledException)
          + " text="
          + e.toString().replace('\n', ' ');
    }
  }

  private String perform(Request request) {
    MqClient client = clients.get(request.text("client"));
    Verbs made;
    switch (request.verb()) {
      case "connect" -> {
        MqClient connected = ClientVerbs.connect(request);
        clients.put(request.object(), connected);
        made = new ClientVerbs(connected);
      }
      case "producer" -> made = new ProducerVerbs(client, request);
      case "consumer" -> made = ConsumerVerbs.consumer(client, request);
      case "group" -> made = new GroupVerbs(client, request, objects);
      case "queue" -> made = new QueueVerbs(client, request, objects);
      case "transaction" -> made = new TransactionVerbs(client, request, objects);
      case "mark_memory" -> {
        markedBytes = liveBytes();
        return "";
      }
      case "retained_memory" -> {
        return "bytes=" + (liveBytes() - markedBytes);
      }
      default -> {
        return objects.get(request.object()).perform(request);
      }
    }
    objects.put(request.object(), made);
    return "";
  }

  private static long liveBytes() {
    // The serial collector leaves dead objects in place, except in every fourth full collection.
    long heap = Long.MAX_VALUE;
    for (int i = 0; i < 4; i++) {
      System.gc();
      heap = Math.min(heap, ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed());
    }
    return heap
        + ManagementFactory.getPlatformMXBeans(BufferPoolMXBean.class).stream()
            .mapToLong(BufferPoolMXBean::getMemoryUsed)
            .sum();
  }

  static String name(Throwable error) {
    if (error instanceof NoSuchElementException) {
      return "CLOSED";
    }
    if (!(error instanceof MqException e)) {
      return error instanceof UnsupportedOperationException ? "UNSUPPORTED" : "OTHER";
    }
    return switch (e.kind()) {
      case CLOSED, UNFINISHED, BUFFER_FULL -> e.kind().name();
      case TIMEOUT -> e instanceof SendException ? "DELIVERY_TIMEOUT" : "UNREACHABLE";
      case REFUSED -> e.code() == Code.NONE ? "OTHER" : e.code().name();
      case CONNECTION, SECURITY -> "UNREACHABLE";
      default -> "OTHER";
    };
  }
}
