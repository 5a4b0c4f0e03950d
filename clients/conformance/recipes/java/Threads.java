import io.pulsemq.MqClient;
import io.pulsemq.consumer.ConsumerRecord;
import java.util.concurrent.Executors;

/** A consumer group in manual mode that passes each message to another thread. */
class PROGRAM {
  public static void main(String[] args) {
    var threads = Executors.newFixedThreadPool(8, Thread.ofPlatform().daemon().factory());
    try (MqClient client = Sink.connect()) {
      var builder = Sink.group(client.newGroupConsumer("work")).topics("work");
      var consumer = builder.autoMark(false).build();
      for (ConsumerRecord record : consumer) {
        threads.execute(
            () -> {
              Sink.work(record.text());
              consumer.ack(record);
            });
      }
    }
  }
}
