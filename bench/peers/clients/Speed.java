import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** What io.pulsemq.conformance.Speed does, with kafka-clients. */
public final class Speed {
  private static final long SEND_INTERVAL_NANOS = 5_000_000;

  private Speed() {}

  /** Takes BROKERS TOPIC COUNT SIZE [keyed | latency]. */
  public static void main(String[] args) {
    int count = Integer.parseInt(args[2]);
    byte[] value = new byte[Integer.parseInt(args[3])];
    new Random(1).nextBytes(value);
    switch (args.length > 4 ? args[4] : "") {
      case "" -> {
        produce(args[0], args[1], count, value);
        consume(args[0], new TopicPartition(args[1], 0), (long) count * value.length);
        work(args[0], args[1], count / 4);
      }
      case "keyed" -> keyed(args[0], args[1], count, value);
      case "latency" -> latency(args[0], args[1], count, value);
      default -> throw new IllegalArgumentException(args[4] + ": must be keyed or latency");
    }
  }

  /** The defaults include idempotence and acks=all. */
  private static KafkaProducer<String, byte[]> keyedProducer(Map<String, Object> settings) {
    return new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer());
  }

  private static void keyed(String brokers, String topic, int count, byte[] value) {
    try (var producer = keyedProducer(Map.of("bootstrap.servers", brokers))) {
      sendKeyed(producer, topic, 0, count / 4, value);
      long began = System.nanoTime();
      sendKeyed(producer, topic, count / 4, count, value);
      System.out.println("keyed " + (System.nanoTime() - began) / 1e9);
    }
  }

  private static void sendKeyed(
      KafkaProducer<String, byte[]> producer, String topic, int first, int count, byte[] value) {
    var failed = new AtomicReference<Throwable>();
    Callback check =
        (result, failure) -> {
          if (failure != null) {
            failed.set(failure);
          }
        };
    for (int i = first; i < first + count; i++) {
      producer.send(new ProducerRecord<>(topic, Integer.toString(i), value), check);
    }
    producer.flush();
    if (failed.get() != null) {
      throw new IllegalStateException("a send failed", failed.get());
    }
  }

  private static void latency(String brokers, String topic, int count, byte[] value) {
    var bytes = new ByteArrayDeserializer();
    try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", brokers), bytes, bytes);
        var producer = keyedProducer(Map.of("bootstrap.servers", brokers, "linger.ms", 0))) {
      consumer.assign(
          consumer.partitionsFor(topic).stream()
              .map(each -> new TopicPartition(topic, each.partition()))
              .toList());
      consumer.seekToBeginning(consumer.assignment());
      BiConsumer<String, byte[]> send =
          (key, payload) -> producer.send(new ProducerRecord<>(topic, key, payload));
      send.accept("first", value);
      poll(consumer);
      CompletableFuture.runAsync(() -> sendPaced(count, value, send));
      long[] delays = new long[count];
      for (int received = 0; received < count; ) {
        for (var record : poll(consumer)) {
          delays[received++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
        }
      }
      Arrays.sort(delays, count / 2, count);
      System.out.println("latency " + delays[count * 3 / 4] / 1e9);
    }
  }

  private static ConsumerRecords<byte[], byte[]> poll(KafkaConsumer<byte[], byte[]> consumer) {
    var records = consumer.poll(Duration.ofSeconds(30));
    if (records.isEmpty()) {
      throw new IllegalStateException("some messages did not arrive");
    }
    return records;
  }

  private static void sendPaced(int count, byte[] value, BiConsumer<String, byte[]> send) {
    long began = System.nanoTime();
    for (int i = 0; i < count; i++) {
      LockSupport.parkNanos(began + i * SEND_INTERVAL_NANOS - System.nanoTime());
      ByteBuffer stamped = ByteBuffer.wrap(Arrays.copyOf(value, Math.max(8, value.length)));
      send.accept(Integer.toString(i), stamped.putLong(System.nanoTime()).array());
    }
  }

  private static void produce(String brokers, String topic, int count, byte[] value) {
    // The batches and the buffer of PulseMQ's clients; its own batches have 16 KiB.
    Map<String, Object> settings =
        Map.of("bootstrap.servers", brokers, "batch.size", 256 << 10, "buffer.memory", 64 << 20);
    var bytes = new ByteArraySerializer();
    try (var producer = new KafkaProducer<>(settings, bytes, bytes)) {
      producer.partitionsFor(topic);
      long began = System.nanoTime();
      for (int i = 0; i < count; i++) {
        producer.send(new ProducerRecord<>(topic, value));
      }
      producer.flush();
      System.out.println("produce " + (System.nanoTime() - began) / 1e9);
    }
  }

  private static void consume(String brokers, TopicPartition partition, long bytesTotal) {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", brokers, "max.poll.records", 1000, "receive.buffer.bytes", -1);
    var bytes = new ByteArrayDeserializer();
    try (var consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
      consumer.partitionsFor(partition.topic());
      consumer.assign(List.of(partition));
      consumer.seek(partition, 0);
      long began = System.nanoTime();
      for (long left = bytesTotal; left > 0; ) {
        for (var record : consumer.poll(Duration.ofSeconds(30))) {
          left -= record.value().length;
        }
      }
      System.out.println("consume " + (System.nanoTime() - began) / 1e9);
    }
  }

  private static void work(String brokers, String topic, int jobs) {
    Map<String, Object> settings =
        Map.of(
            "bootstrap.servers", brokers,
            "group.id", "workers",
            "max.poll.records", 4096,
            "receive.buffer.bytes", -1);
    var bytes = new ByteArrayDeserializer();
    try (var worker = new KafkaShareConsumer<>(settings, bytes, bytes)) {
      worker.subscribe(List.of(topic));
      worker.poll(Duration.ofSeconds(30));
      long began = System.nanoTime();
      for (int left = jobs; left > 0; ) {
        left -= worker.poll(Duration.ofSeconds(30)).count(); // acks the previous poll
      }
      worker.commitSync();
      System.out.println("work " + (System.nanoTime() - began) / 1e9);
    }
  }
}
