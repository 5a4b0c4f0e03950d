import io.pulsemq.MqClient;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;

/** Sends a welcome email for each job in the topic "emails". */
public final class Worker {
  static void sendEmail(String user) throws IOException {
    Files.writeString(Path.of("mailboxes", user, "welcome.txt"), "Welcome!\n");
  }

  static void handle(QueueMessage job) {
    String user = job.text();
    try {
      sendEmail(user);
      System.out.printf("attempt %d: sent to %s%n", job.attempt(), user); // Returning acks the job.
    } catch (IOException e) {
      System.out.printf("attempt %d: no mailbox for %s%n", job.attempt(), user);
      job.nack(Duration.ZERO, "no mailbox for " + user); // A delay of 0 uses the queue's backoff.
    }
  }

  public static void main(String[] args) {
    try (MqClient client = MqClient.connect("mq://127.0.0.1:9090")) {
      QueueConsumer worker = client.newQueueConsumer("senders").topics("emails").build();
      Runtime.getRuntime().addShutdownHook(new Thread(worker::close));
      worker.handle(Worker::handle);
    }
  }
}
