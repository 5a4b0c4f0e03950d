import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.ServerSocket;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

class KafkaOrdersTest {
  @Test
  void storesAnOrder() throws Exception {
    int port;
    try (var free = new ServerSocket(0)) {
      port = free.getLocalPort();
    }
    try (var broker = new GenericContainer<>("pulsemq")) {
      broker.withEnv("PULSEMQ_SECURITY_LOGIN", "none");
      broker.withEnv("PULSEMQ_KAFKA_ADVERTISED_HOST", "127.0.0.1");
      broker.withEnv("PULSEMQ_KAFKA_ADVERTISED_PORT", String.valueOf(port));
      broker.setPortBindings(List.of(port + ":9092"));
      broker.waitingFor(Wait.forLogMessage(".*\"ready\".*", 1));
      broker.start();

      Map<String, Object> config = Map.of("bootstrap.servers", "127.0.0.1:" + port);
      var strings = new StringSerializer();
      try (var admin = Admin.create(config);
          var producer = new KafkaProducer<>(config, strings, strings)) {
        admin.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
        assertEquals(0, producer.send(new ProducerRecord<>("orders", "two chairs")).get().offset());
      }
    }
  }
}
