import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.protocol.Code;
import java.time.Duration;
import java.util.List;

/** A consumer group that writes each poll and then commits it. A shutdown hook closes it. */
class PROGRAM {
  public static void main(String[] args) {
    try (MqClient client = Sink.connect()) {
      var consumer = Sink.group(client.newGroupConsumer("work")).topics("work").build();
      Runtime.getRuntime().addShutdownHook(new Thread(consumer::close));
      while (true) {
        try {
          write(consumer);
        } catch (MqException e) {
          if (e.kind() == MqException.Kind.CLOSED) {
            return;
          }
          if (!e.temporary() && e.code() != Code.STALE_EPOCH) {
            throw e;
          }
          System.err.println("continuing after " + e);
        }
      }
    }
  }

  private static void write(GroupConsumer consumer) {
    List<String> values =
        consumer.poll(100, Duration.ofSeconds(1)).stream().map(ConsumerRecord::text).toList();
    if (!values.isEmpty()) {
      Sink.work(values);
      consumer.commit();
      Sink.committed(values);
    }
  }
}
