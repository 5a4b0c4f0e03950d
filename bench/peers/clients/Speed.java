import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** What io.pulsemq.conformance.Speed does, with kafka-clients. */
public final class Speed {
  private Speed() {}

  /** Takes BROKERS TOPIC COUNT SIZE. */
  public static void main(String[] args) {
    int count = Integer.parseInt(args[2]);
    byte[] value = new byte[Integer.parseInt(args[3])];
    new Random(1).nextBytes(value);
    produce(args[0], args[1], count, value);
    consume(args[0], new TopicPartition(args[1], 0), (long) count * value.length);
    work(args[0], args[1], count / 4);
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
