package io.pulsemq.conformance;

import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.producer.Producer;
import java.time.Duration;
import java.util.Random;

/** Produces, consumes and works on messages, and prints the seconds that each phase took. */
public final class Speed {
  private Speed() {}

  /** Takes BROKERS TOPIC COUNT SIZE; the topic exists and is empty. */
  public static void main(String[] args) {
    int count = Integer.parseInt(args[2]);
    byte[] value = new byte[Integer.parseInt(args[3])];
    new Random(1).nextBytes(value);
    try (MqClient client = MqClient.connect(args[0])) {
      Producer producer = client.producer(args[1]);
      long began = System.nanoTime();
      for (int i = 0; i < count; i++) {
        producer.send(value);
      }
      producer.flush();
      long sent = System.nanoTime();
      PartitionConsumer consumer = client.consumer(args[1], Position.EARLIEST);
      for (long left = (long) count * value.length; left > 0; ) {
        var records = consumer.poll(1000, Duration.ofSeconds(30));
        if (records.isEmpty()) {
          throw new IllegalStateException(left + " bytes were not stored");
        }
        for (var record : records) {
          left -= record.value().length;
        }
      }
      System.out.println("produce " + (sent - began) / 1e9);
      System.out.println("consume " + (System.nanoTime() - sent) / 1e9);
      work(client, args[1], count / 4);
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
