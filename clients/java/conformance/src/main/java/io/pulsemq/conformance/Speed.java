package io.pulsemq.conformance;

import io.pulsemq.Handler;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.SendResult;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiConsumer;

/** Produces, consumes and works on messages, and prints the seconds that each phase took. */
public final class Speed {
  private static final long SEND_INTERVAL_NANOS = 5_000_000;
  private static final int BATCH_MAX = 1000;
  private static final Duration TIMEOUT = Duration.ofSeconds(30);

  private Speed() {}

  /** Takes BROKERS TOPIC COUNT SIZE [keyed | latency | warm | relay], with an empty topic. */
  public static void main(String[] args) throws Exception {
    int count = Integer.parseInt(args[2]);
    byte[] value = new byte[Integer.parseInt(args[3])];
    new Random(1).nextBytes(value);
    try (MqClient client = MqClient.connect(args[0])) {
      switch (args.length > 4 ? args[4] : "") {
        case "" -> stream(client, args[1], count, value);
        case "keyed" -> keyed(client.producer(args[1]), count, value);
        case "latency" -> latency(client, args[1], count, value);
        case "warm" -> warm(client.producer(args[1]), count, value);
        case "relay" -> Relay.run(client, args[1], value);
        default ->
            throw new IllegalArgumentException(args[4] + ": must be keyed, latency, warm or relay");
      }
    }
  }

  private static void stream(MqClient client, String topic, int count, byte[] value)
      throws Exception {
    Producer producer = client.producer(topic);
    long began = System.nanoTime();
    send(producer, count, value);
    long sent = System.nanoTime();
    PartitionConsumer consumer = client.consumer(topic, Position.EARLIEST);
    for (long left = (long) count * value.length; left > 0; ) {
      for (var record : poll(consumer)) {
        left -= record.value().length;
      }
    }
    System.out.println("produce " + (sent - began) / 1e9);
    System.out.println("consume " + (System.nanoTime() - sent) / 1e9);
    work(client, topic, count / 4);
    handle(client, topic, (long) count * value.length);
  }

  private static void handle(MqClient client, String topic, long bytes) throws Exception {
    GroupConsumer consumer = client.groupConsumer("handlers", topic);
    consumer.handleBatches(
        BATCH_MAX,
        new Handler<>() {
          private long left = bytes;
          private long began;

          @Override
          public void handle(List<ConsumerRecord> records) {
            if (left == bytes) {
              began = System.nanoTime();
            }
            for (var record : records) {
              left -= record.value().length;
            }
            if (left <= 0) {
              System.out.println("handle " + (System.nanoTime() - began) / 1e9);
              consumer.close();
            }
          }
        });
  }

  private static void warm(Producer producer, int count, byte[] value) {
    send(producer, count, value);
    long began = System.nanoTime();
    send(producer, count, value);
    System.out.println("warm " + (System.nanoTime() - began) / 1e9);
  }

  private static void send(Producer producer, int count, byte[] value) {
    for (int i = 0; i < count; i++) {
      producer.send(value);
    }
    producer.flush();
  }

  private static List<ConsumerRecord> poll(PartitionConsumer consumer) {
    var records = consumer.poll(BATCH_MAX, TIMEOUT);
    if (records.isEmpty()) {
      throw new IllegalStateException("some messages did not arrive");
    }
    return records;
  }

  private static void keyed(Producer producer, int count, byte[] value) {
    sendKeyed(producer, 0, count / 4, value);
    long began = System.nanoTime();
    sendKeyed(producer, count / 4, count, value);
    System.out.println("keyed " + (System.nanoTime() - began) / 1e9);
  }

  private static void sendKeyed(Producer producer, int first, int count, byte[] value) {
    var failed = new AtomicReference<Throwable>();
    BiConsumer<SendResult, Throwable> check =
        (result, failure) -> {
          if (failure != null) {
            failed.set(failure);
          }
        };
    for (int i = first; i < first + count; i++) {
      producer.send(Integer.toString(i), value).whenComplete(check);
    }
    producer.flush();
    if (failed.get() != null) {
      throw new IllegalStateException("a send failed", failed.get());
    }
  }

  private static void latency(MqClient client, String topic, int count, byte[] value) {
    PartitionConsumer consumer = client.consumer(topic, Position.EARLIEST);
    Producer producer = client.producer(topic);
    producer.send("first", value);
    poll(consumer);
    CompletableFuture.runAsync(() -> sendPaced(count, value, producer::send));
    long[] delays = new long[count];
    for (int received = 0; received < count; ) {
      for (var record : poll(consumer)) {
        delays[received++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
      }
    }
    Arrays.sort(delays, count / 2, count);
    System.out.println("latency " + delays[count * 3 / 4] / 1e9);
  }

  private static void sendPaced(int count, byte[] value, BiConsumer<String, byte[]> send) {
    long began = System.nanoTime();
    for (int i = 0; i < count; i++) {
      LockSupport.parkNanos(began + i * SEND_INTERVAL_NANOS - System.nanoTime());
      ByteBuffer stamped = ByteBuffer.wrap(Arrays.copyOf(value, Math.max(8, value.length)));
      send.accept(Integer.toString(i), stamped.putLong(System.nanoTime()).array());
    }
  }

  private static void work(MqClient client, String topic, int count) {
    try (var worker = client.newQueueConsumer("workers").topics(topic).build()) {
      var ack = worker.poll(1, Duration.ofSeconds(30)).get(0).ack();
      long began = System.nanoTime();
      for (int left = count; left > 0; ) {
        for (var job : worker.poll(1000, Duration.ofSeconds(30))) {
          ack = job.ack();
          left--;
        }
      }
      ack.join();
      System.out.println("work " + (System.nanoTime() - began) / 1e9);
    }
  }
}
