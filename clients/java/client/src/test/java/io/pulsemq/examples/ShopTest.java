package io.pulsemq.examples;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Handler;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/**
 * The examples of the README: orders, a billing group, and emails with retries and dead letters.
 */
class ShopTest {
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  private final String address = "mq://" + BROKER.address();

  @Test
  void ordersAreBilled() {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createTopic("orders", 4);
      client.producer("orders").send("customer-7", "2 books").join();

      GroupConsumer billing = client.groupConsumer("billing", "orders");
      for (ConsumerRecord order : billing) {
        System.out.println(order.keyText() + " ordered " + order.text());
        billing.commit();
        break;
      }
    }
    try (MqClient client = MqClient.connect(address)) {
      assertThat(client.admin().groupOffsets("billing"))
          .extracting(GroupOffset::committed)
          .containsExactly(1L);
      assertThat(client.admin().describeGroup("billing").members()).isEmpty();
    }
  }

  @Test
  void emailsAreRetriedAndReplayed() throws InterruptedException {
    var serverIsUp = new AtomicBoolean();
    var sent = new LinkedBlockingQueue<String>();
    Handler<QueueMessage> sendEmail =
        job -> {
          if (!serverIsUp.get()) {
            throw new IOException("the mail server is down");
          }
          sent.add(job.text());
        };
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createTopic("emails.dead", 1);
      client
          .admin()
          .createTopic(new NewTopic("emails", 2).with("dead.letter.topic", "emails.dead"));

      new Thread(() -> work(client, sendEmail)).start();

      client.producer("emails").send("welcome");
      ConsumerRecord letter = client.consumer("emails.dead", Position.EARLIEST).iterator().next();
      assertThat(letter.header("mq-attempts")).contains("5");
      assertThat(letter.header("mq-reason").orElseThrow()).contains("the mail server is down");

      serverIsUp.set(true);
      assertThat(client.admin().replayDeadLetters("emails.dead")).isOne();
      assertThat(sent.take()).isEqualTo("welcome");
      assertThat(client.admin().replayDeadLetters("emails.dead")).isZero();
    }
  }

  private static void work(MqClient client, Handler<QueueMessage> sendEmail) {
    var worker = client.newQueueConsumer("senders").topics("emails").concurrency(16).build();
    Runtime.getRuntime().addShutdownHook(new Thread(worker::close));
    worker.handle(sendEmail);
  }

  @Test
  void theReadmeShowsThisCode() throws IOException {
    String source =
        Files.readString(Path.of("src/test/java/io/pulsemq/examples/ShopTest.java"))
            .replaceAll("\\s", "");
    var blocks =
        Pattern.compile("(?s)```java(.*?)```")
            .matcher(Files.readString(Path.of("../README.md")))
            .results();
    assertThat(blocks.map(block -> block.group(1).replaceAll("\\s", "")))
        .isNotEmpty()
        .allMatch(source::contains);
  }
}
