import io.pulsemq.MqClient;
import io.pulsemq.consumer.ConsumerRecord;
import java.time.Duration;

/** A consumer group that prints each error and polls again. */
class PROGRAM {
  public static void main(String[] args) {
    try (MqClient client = Sink.connect()) {
      var consumer = Sink.group(client.newGroupConsumer("work")).topics("work").build();
      while (true) {
        try {
          var batch = consumer.poll(100, Duration.ofSeconds(1));
          if (!batch.isEmpty()) {
            Sink.work(batch.stream().map(ConsumerRecord::text).toList());
            consumer.ack(batch);
          }
        } catch (RuntimeException e) {
          System.err.println("continuing after " + e);
        }
      }
    }
  }
}
