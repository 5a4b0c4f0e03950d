package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.RecordHeader;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

class TemplateTest extends BrokerFixture {
  private List<RecordHeader> sent(Map<String, Object> headers) {
    return template.toRecord(topic, new GenericMessage<>("payload", headers)).headers();
  }

  @Test
  void attributeHeadersAreHonored() {
    var expected = List.of(RecordHeader.of("mq-id", "a"), RecordHeader.of("mq-delay", "2000"));
    assertThat(sent(Map.of("mq-id", "a", "mq-delay", 2000))).isEqualTo(expected);
    assertThat(sent(Map.of(MqHeaders.ID, "a", MqHeaders.DELAY, Duration.ofSeconds(2))))
        .isEqualTo(expected);
    assertThat(
            sent(
                Map.of(
                    MqHeaders.DELIVER_AT,
                    Instant.ofEpochMilli(5),
                    MqHeaders.TTL,
                    2,
                    MqHeaders.PRIORITY,
                    3)))
        .containsExactly(
            RecordHeader.of("mq-deliver-at", "5"),
            RecordHeader.of("mq-expires-at", "7"),
            RecordHeader.of("mq-priority", "3"));
  }

  @Test
  void otherReservedHeadersAreRejected() {
    List<Map<String, Object>> invalid =
        List.of(
            Map.of("mq-dealy", "x"),
            Map.of("mq_dealy", 1),
            Map.of("mq-id", new byte[] {'1'}),
            Map.of("mq-delay", "soon"),
            Map.of(MqHeaders.DELAY, 1, MqHeaders.DELIVER_AT, 1));
    invalid.forEach(
        headers ->
            assertThatIllegalArgumentException()
                .isThrownBy(() -> sent(headers))
                .withMessageContaining(headers.keySet().iterator().next()));
  }

  @Test
  void headersCopiedFromARecordAreNotHonored() {
    Map<String, Object> copied = new HashMap<>();
    for (String name : List.of("mq-expires-at", "mq-priority", "mq-attempts")) {
      copied.put(name, new byte[] {'1'});
    }
    assertThat(sent(copied)).isEmpty();
    copied.put(MqHeaders.EXPIRES_AT, 7);
    assertThat(sent(copied)).containsExactly(RecordHeader.of("mq-expires-at", "7"));
  }

  @Test
  void aReceivedMessageCanBeReadAndForwarded() {
    template.send(
        template
            .toRecord(topic, new Order("a", 1))
            .withId("a")
            .withHeader("tenant", "acme")
            .withHeader("mq_origin", "another SDK"));
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Message<Order> message) {
            seen.add(message.getHeaders().get("tenant", String.class));
            seen.add(template.toRecord(topic, message).headers());
          }
        });
    assertThat(take(2)).containsExactly("acme", List.of(RecordHeader.of("tenant", "acme")));
  }

  @Test
  void anObservationDoesNotHideAFailedSendFromFlush() {
    var registry = ObservationRegistry.create();
    registry.observationConfig().observationHandler(each -> true);
    template.setObservationRegistry(registry);
    template.send("missing", "dropped");
    template.send("missing", "handled").exceptionally(failure -> null);
    assertThatThrownBy(template::flush).hasMessageContaining("1 send has failed");
  }

  @Test
  void aSendThatFailsAfterACommitFailsTheFlush() {
    TransactionSynchronizationManager.initSynchronization();
    TransactionSynchronizationManager.setActualTransactionActive(true);
    try {
      template.afterCommit().send("missing", "dropped");
      TransactionSynchronizationManager.getSynchronizations()
          .forEach(each -> each.afterCompletion(TransactionSynchronization.STATUS_COMMITTED));
    } finally {
      TransactionSynchronizationManager.clear();
    }
    assertThatThrownBy(template::flush).hasMessageContaining("1 send has failed");
  }
}
