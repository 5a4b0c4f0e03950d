package io.pulsemq.spring.boot.portable;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.convert.MqMessageConverter;
import java.lang.reflect.Type;
import org.junit.jupiter.api.Test;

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
  void onlyTransactionsUseTheConverter() {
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
