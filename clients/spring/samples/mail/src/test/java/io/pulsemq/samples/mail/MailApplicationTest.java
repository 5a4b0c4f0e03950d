package io.pulsemq.samples.mail;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.test.MqTest;
import io.pulsemq.test.TestApplication;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.test.annotation.DirtiesContext;

/** Queues emails and lets a second instance send them, in a process that the test can kill. */
@MqTest(
    properties = {
      "mq.listener.auto-startup=false",
      "mq.producer.delivery-timeout=3m",
      "mq.connect-timeout=1m"
    })
@DirtiesContext
class MailApplicationTest {
  @Autowired private TestBroker broker;
  @Autowired private MqClient client;
  @Autowired private MqTemplate template;

  @Test
  void emailsSurviveFailuresAndKills(@TempDir Path folder) throws IOException {
    Path spool = folder.resolve("spool");
    try (var sender =
        TestApplication.start(
            MailApplication.class,
            "--mq.bootstrap-servers=" + broker.address(),
            "--mq.connect-timeout=1m",
            "--mail.spool=" + spool)) {
      queue(0, 1);
      ConsumerRecord letter = client.consumer("emails.dead", Position.EARLIEST).iterator().next();
      assertThat(letter.header("mq-attempts")).contains("3");
      assertThat(letter.header("mq-reason").orElseThrow()).contains("NoSuchFileException");

      Files.createDirectory(spool);
      queue(1, 500);
      awaitSent(spool, 1, 2);
      broker.restart();
      queue(500, 1000);
      awaitSent(spool, 500, 501);
      sender.restart("--replay");
      awaitSent(spool, 0, 1000);
    }
  }

  private void queue(int from, int to) {
    IntStream.range(from, to).forEach(id -> template.send("emails", new Mail(id, "Welcome")));
  }

  private static void awaitSent(Path spool, int from, int to) {
    await()
        .pollInterval(Duration.ofMillis(2))
        .atMost(Duration.ofMinutes(3))
        .until(
            () ->
                IntStream.range(from, to)
                    .allMatch(id -> spool.resolve(id + ".txt").toFile().length() > 0));
  }
}
