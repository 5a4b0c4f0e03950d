package io.pulsemq.spring.boot.portable;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Producer;
import io.pulsemq.reply.Requester;
import io.pulsemq.reply.Responder;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.convert.MqMessageConverter;
import java.lang.reflect.Type;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.handler.annotation.SendTo;

class ConverterTest extends BootFixture {
  record Invoice(String order) {}

  static class HouseFormat implements MqMessageConverter {
    @Override
    public byte[] toBytes(Object payload) {
      return ("v1|" + (payload instanceof Invoice bill ? bill.order() : payload)).getBytes(UTF_8);
    }

    @Override
    public Object fromRecord(ConsumerRecord record, Type type) {
      String text = record.text().substring(3);
      return type == String.class ? text : new Invoice(text);
    }
  }

  record Delegating(MqClient client) implements MqMessageConverter {
    @Override
    public byte[] toBytes(Object payload) {
      return "{\"order\":\"o-1\"}".getBytes(UTF_8);
    }

    @Override
    public Object fromRecord(ConsumerRecord record, Type type) {
      return client.decode(record, (Class<?>) type);
    }
  }

  @Test
  void transactionsUseTheConverterAndProducersDoNot() {
    runner
        .withUserConfiguration(HouseFormat.class)
        .withBean("bills", NewTopic.class, () -> new NewTopic("bills", 1))
        .withBean("invoices", NewTopic.class, () -> new NewTopic("invoices", 1))
        .run(
            context -> {
              MqClient client = context.getBean(MqClient.class);
              client.transact(
                  tx -> {
                    tx.send("invoices", new Invoice("o-1"));
                    tx.send("invoices", "text");
                    tx.send("invoices", "raw".getBytes(UTF_8));
                  });
              assertThat(read(client, "invoices", 3))
                  .map(ConsumerRecord::text)
                  .containsExactly("v1|o-1", "v1|text", "raw");
              Producer producer = client.producer("bills");
              producer.send(new Invoice("o-2"));
              producer.send("text");
              var bills = read(client, "bills", 2);
              assertThat(bills)
                  .map(ConsumerRecord::text)
                  .containsExactly("{\"order\":\"o-2\"}", "text");
              assertThat(client.decode(bills.get(0), Invoice.class)).isEqualTo(new Invoice("o-2"));
              assertThat(client.decode(bills.get(1), String.class)).isEqualTo("text");
            });
  }

  static class Copies {
    @Bean
    static Requester requester(MqClient client) {
      return client.requester("copies.replies");
    }

    @MqListener(topic = "copies", group = "copies", queue = true)
    @SendTo("copies.replies")
    Invoice copy(Invoice invoice) {
      return new Invoice("copy of " + invoice.order());
    }
  }

  @Test
  void aRequesterStartsBeforeTheBrokerAndUsesTheConverter() {
    BROKER.kill();
    runner
        .withPropertyValues("mq.fail-fast=false")
        .withUserConfiguration(HouseFormat.class, Copies.class)
        .withBean("requests", NewTopic.class, () -> new NewTopic("copies", 1))
        .withBean("replies", NewTopic.class, () -> new NewTopic("copies.replies", 4))
        .run(
            context -> {
              Requester requester = context.getBean(Requester.class);
              var reply = requester.request("copies", new Invoice("o-1"), Invoice.class, TIMEOUT);
              BROKER.restart();
              assertThat(reply.join()).isEqualTo(new Invoice("copy of o-1"));
            });
  }

  static class HouseRequests extends HouseFormat {
    @Override
    public boolean convertsRequestsTo(String topic) {
      return topic.equals("house");
    }
  }

  @Test
  void anotherResponderGetsJsonUnlessTheConverterOptsIn() {
    assertThat(echo(HouseFormat.class, "plain")).isEqualTo("{\"order\":\"o-1\"}");
    assertThat(echo(HouseRequests.class, "house")).isEqualTo("v1|o-1");
  }

  /** Sends an invoice to a responder outside Spring, and returns the text that it received. */
  private String echo(Class<?> converter, String topic) {
    String replies = topic + ".replies";
    var received = new AtomicReference<String>();
    try (MqClient other = MqClient.connect(BROKER.address())) {
      other.admin().createTopic(topic, 1);
      other.admin().createTopic(replies, 1);
      var responder =
          new Responder(other.producer(replies), List.of(replies), job -> job.record().value());
      runner
          .withUserConfiguration(converter)
          .run(
              context -> {
                try (var requester = context.getBean(MqClient.class).requester(replies)) {
                  var reply = requester.request(topic, new Invoice("o-1"), Invoice.class, TIMEOUT);
                  var job = other.queueConsumer(topic, topic).poll(1, TIMEOUT).get(0);
                  received.set(job.record().text());
                  responder.handle(job);
                  job.ack().join();
                  assertThat(reply.join()).isEqualTo(new Invoice("o-1"));
                }
              });
    }
    return received.get();
  }

  static class RawEcho {
    @MqListener(topic = "raw", group = "raw", queue = true)
    @SendTo("raw.replies")
    String echo(ConsumerRecord request) {
      return request.text();
    }
  }

  @Test
  void aListenerThatReadsTheRecordItselfGetsJson() {
    runner
        .withUserConfiguration(HouseFormat.class, RawEcho.class)
        .withBean("requests", NewTopic.class, () -> new NewTopic("raw", 1))
        .withBean("replies", NewTopic.class, () -> new NewTopic("raw.replies", 1))
        .run(
            context -> {
              try (var requester = context.getBean(MqClient.class).requester("raw.replies")) {
                var reply = requester.request("raw", new Invoice("o-1"), String.class, TIMEOUT);
                assertThat(reply.join()).isEqualTo("v1|{\"order\":\"o-1\"}");
              }
            });
  }

  @Test
  void aConverterCanDelegateToTheClient() {
    runner
        .withBean(Delegating.class)
        .withBean(NewTopic.class, () -> new NewTopic("delegated", 1))
        .run(
            context -> {
              MqClient client = context.getBean(MqClient.class);
              client.transact(tx -> tx.send("delegated", new Invoice("o-1")));
              assertThat(client.decode(read(client, "delegated", 1).get(0), Invoice.class))
                  .isEqualTo(new Invoice("o-1"));
            });
  }
}
