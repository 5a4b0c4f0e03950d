import io.pulsemq.MqClient;
import io.pulsemq.consumer.ConsumerRecord;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** A consumer group in manual mode that writes several polls at once. */
class PROGRAM {
  public static void main(String[] args) {
    try (MqClient client = Sink.connect()) {
      var builder = Sink.group(client.newGroupConsumer("work")).topics("work");
      var consumer = builder.autoMark(false).build();
      List<ConsumerRecord> rows = new ArrayList<>();
      while (true) {
        List<ConsumerRecord> polled = consumer.poll(100, Duration.ofMillis(200));
        rows.addAll(polled);
        if (polled.isEmpty() && !rows.isEmpty()) {
          Sink.work(rows.stream().map(ConsumerRecord::text).toList());
          consumer.ack(rows);
          rows.clear();
        }
      }
    }
  }
}
