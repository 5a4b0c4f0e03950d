package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.SendTo;

/** Code that still uses Kafka's types fails with an error that names their replacements. */
class LeftoversTest {
  @AutoClose private final Run run = new Run(Comparison.STARTER);

  private void assertRejected(String advice, Object bean) {
    assertThatThrownBy(() -> run.listen(bean)).hasMessageContainingAll(run.topic + ".on", advice);
  }

  @Test
  void aRequiredKafkaHeaderFailsAtStartup() {
    assertRejected(
        "use MqHeaders.KEY",
        new Object() {
          @MqListener(topic = "${t}")
          void on(@Header(KafkaHeaders.RECEIVED_KEY) String key) {}
        });
  }

  @Test
  void aKafkaRecordIsNeitherAResultNorAPayload() {
    var record = new org.apache.kafka.clients.producer.ProducerRecord<>(run.topic, "k", "a");
    assertRejected(
        "use io.pulsemq.producer.ProducerRecord",
        new Object() {
          @MqListener(topic = "${t}")
          @SendTo("out")
          org.apache.kafka.clients.producer.ProducerRecord<String, String> on(String text) {
            return record;
          }
        });
    assertThatThrownBy(() -> run.context.getBean(MqTemplate.class).send(run.topic, record))
        .hasMessageContaining("cannot be a payload");
  }

  @Test
  void aRuntimeExpressionFailsAtStartup() {
    assertRejected(
        "!{...}",
        new Object() {
          @MqListener(topic = "${t}")
          @SendTo("!{request.value()}")
          String on(String text) {
            return text;
          }
        });
  }
}
