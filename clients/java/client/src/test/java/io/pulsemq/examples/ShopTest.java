package io.pulsemq.examples;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Handler;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.reply.Requester;
import io.pulsemq.reply.Responder;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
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
  void ordersAreBilled() throws Exception {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createTopic("orders", 4);
      client.producer("orders").send("customer-7", "2 books").join();

      GroupConsumer billing = client.groupConsumer("billing", "orders");
      billing.handle(order -> {
        System.out.println(order.keyText() + " ordered " + order.text());
        billing.ack(order); // A service needs neither of these lines.
        billing.close();
      });
    }
    try (MqClient client = MqClient.connect(address)) {
      assertThat(client.admin().groupOffsets("billing"))
          .extracting(GroupOffset::committed)
          .containsExactly(1L);
      assertThat(client.admin().describeGroup("billing").members()).isEmpty();
    }
  }

  static void bill(String address, Handler<ConsumerRecord> billOrder) throws Exception {
    try (MqClient client = MqClient.connect(address);
        var group = client.newGroupConsumer("billing").topics("orders").concurrency(4).build()) {
      Runtime.getRuntime().addShutdownHook(new Thread(() -> group.close(Duration.ofSeconds(25))));
      group.handle(billOrder);
    }
  }

  interface Database {
    void insert(List<ConsumerRecord> rows) throws IOException;
  }

  @Test
  void anOrderThatFailsIsRedelivered() {
    try (TestBroker broker = TestBroker.start();
        MqClient client = MqClient.connect(broker.address())) {
      client.admin().createTopic("orders", 4);
      client.producer("orders").send("2 books").join();
      Database database =
          rows -> {
            throw new IOException("cannot insert " + rows.get(0).text());
          };
      assertThatThrownBy(() -> bill(broker.address(), order -> database.insert(List.of(order))))
          .hasMessage("cannot insert 2 books");
      assertThatThrownBy(() -> insertAll(client.groupConsumer("billing", "orders"), database))
          .hasMessage("cannot insert 2 books");
    }
  }

  private static void insertAll(GroupConsumer group, Database database) throws Exception {
    group.handleBatches(100, orders -> database.insert(orders));
  }

  @Test
  void aLoopCommitsWhatItHasAcked() throws Exception {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createTopic("looped", 1);
      client.producer("looped").send("2 books").join();
      GroupConsumer group = client.groupConsumer("looping", "looped");
      billInLoop(group, order -> group.close());
      group.commit();
      assertThat(client.admin().groupOffsets("looping").getFirst().committed()).isOne();
    }
  }

  private static void billInLoop(GroupConsumer group, Handler<ConsumerRecord> billOrder)
      throws Exception {
    for (ConsumerRecord order : group) {
      billOrder.handle(order);
      group.ack(order);
    }
  }

  @Test
  void emailsAreRetriedAndReplayed() throws InterruptedException {
    var serverIsUp = new AtomicBoolean();
    var sent = new LinkedBlockingQueue<String>();
    Handler<Email> sendEmail =
        email -> {
          if (!serverIsUp.get()) {
            throw new IOException("the mail server is down");
          }
          sent.add(email.to());
        };
    try (MqClient client = MqClient.connect(address)) {
      var emails = new NewTopic("emails", 2).with("queue.backoff.ms", "1");
      client.admin().createQueue(emails, "emails");

      var worker = new FutureTask<Void>(() -> work(address, sendEmail), null);
      new Thread(worker).start();

      client.producer("emails").send(new Email("anna")).join();
      ConsumerRecord letter = client.consumer("emails.dead", Position.EARLIEST).iterator().next();
      assertThat(letter.header("mq-attempts")).contains("10");
      assertThat(letter.header("mq-reason").orElseThrow()).contains("the mail server is down");

      serverIsUp.set(true);
      assertThat(client.admin().replayDeadLetters("emails.dead")).isOne();
      assertThat(sent.take()).isEqualTo("anna");
      assertThat(client.admin().replayDeadLetters("emails.dead")).isZero();
      worker.cancel(true);
    }
  }

  record Email(String to) {}

  static void work(String address, Handler<Email> sendEmail) {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createQueue("emails");
      var worker = client.newQueueConsumer("emails").topics("emails").concurrency(16).build();
      Runtime.getRuntime().addShutdownHook(new Thread(() -> worker.close(Duration.ofSeconds(25))));
      worker.handle(Email.class, sendEmail);
    }
  }

  @Test
  void aChairHasAPrice() {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createTopic("prices", 1);
      client.admin().createTopic("prices.replies", 1);
      var service = client.queueConsumer("pricing", "prices");
      new Thread(() -> serve(client, service, Map.of("chair", 40))).start();
      try (Requester requester = client.requester("prices.replies")) {
        int dollars =
            requester.request("prices", "chair", int.class, Duration.ofSeconds(30)).join();
        System.out.println("a chair costs $" + dollars);
      }
      assertThat(client.consumer("prices.replies", Position.EARLIEST).iterator().next().text())
          .isEqualTo("40");
    }
  }

  private static void serve(MqClient client, QueueConsumer service, Map<String, Integer> prices) {
    var replies = client.newProducer().build();
    service.handle(
        new Responder(replies, List.of("prices.replies"), job -> prices.get(job.text())));
  }

  @Test
  void ordersAreInvoicedInATransaction() {
    try (MqClient client = MqClient.connect(address)) {
      client.admin().createQueue("paid");
      client.admin().createTopic("invoices", 1);
      client.producer("paid").send("2 books").join();
      var worker = client.queueConsumer("paid", "paid");
      new Thread(() -> invoice(client, worker)).start();
      assertThat(client.groupConsumer("accounts", "invoices").iterator().next().text())
          .isEqualTo("invoice for 2 books");
    }
  }

  private static void invoice(MqClient client, QueueConsumer worker) {
    worker.handle(
        job ->
            client.transact(
                tx -> {
                  tx.ack(job);
                  tx.send("invoices", "invoice for " + job.text());
                }));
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
