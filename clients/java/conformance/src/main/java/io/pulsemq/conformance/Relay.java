package io.pulsemq.conformance;

import io.pulsemq.MqClient;
import io.pulsemq.producer.Producer;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

/** Sends a message for each key on the input, and prints the acknowledged and delivered keys. */
final class Relay {
  private Relay() {}

  private interface Loop {
    void run() throws Exception;
  }

  static void run(MqClient client, String topic, byte[] value) throws IOException {
    var group = client.groupConsumer(topic + "-readers", topic);
    var worker = client.newQueueConsumer(topic + "-workers").topics(topic).build();
    start(() -> group.handle(record -> System.out.println("stream " + record.keyText())));
    start(() -> worker.handle(job -> System.out.println("queue " + job.record().keyText())));
    Producer producer = client.producer(topic);
    var keys = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String key = keys.readLine(); key != null; key = keys.readLine()) {
      String acked = "acked " + key;
      producer.send(key, value).thenRun(() -> System.out.println(acked)).exceptionally(Relay::exit);
    }
  }

  private static void start(Loop loop) {
    Runnable task =
        () -> {
          try {
            loop.run();
          } catch (Exception e) {
            exit(e);
          }
        };
    new Thread(task).start();
  }

  private static Void exit(Throwable failure) {
    failure.printStackTrace();
    System.exit(1);
    return null;
  }
}
