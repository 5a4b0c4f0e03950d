package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqClient;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class AnyBrokerTest {
  private static final Failure SHUTTING_DOWN = new Failure(Code.SHUTTING_DOWN.number, "");

  @AutoClose private final FakeCluster fake = new FakeCluster();
  @AutoClose private final MqClient client = MqClient.connect(fake.address(1));
  private final List<Integer> asked = new CopyOnWriteArrayList<>();

  @Test
  void aRefusedChangeGoesToEachOtherNode() {
    fake.listen(3);
    fake.on(
        Command.CREATE_TOPIC,
        request -> {
          asked.add(request.node());
          request.fail(
              asked.size() < 3 ? SHUTTING_DOWN : new Failure(Code.TOPIC_EXISTS.number, ""));
        });
    assertThatThrownBy(() -> client.admin().createTopic("t", 1))
        .hasMessageContaining("TOPIC_EXISTS");
    assertThat(asked).containsExactlyInAnyOrder(1, 2, 3);
  }

  @Test
  void aChangeWhoseConnectionEndsIsNotRepeated() {
    fake.on(
        Command.CREATE_TOPIC,
        request -> {
          asked.add(request.node());
          Dialer.close(request.socket());
        });
    assertThatThrownBy(() -> client.admin().createTopic("t", 1)).hasMessageContaining("closed");
    assertThat(asked).hasSize(1);
  }

  @Test
  void aListingThatEveryNodeRefusesFailsWithTheRefusal() {
    fake.on(Command.METADATA, request -> request.fail(SHUTTING_DOWN));
    assertThatThrownBy(client.admin().withTimeout(Duration.ofSeconds(2))::topics)
        .hasMessageContaining("SHUTTING_DOWN");
  }
}
