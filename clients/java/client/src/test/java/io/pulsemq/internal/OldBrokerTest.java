package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqClient;
import io.pulsemq.protocol.Command;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class OldBrokerTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final String ADVICE = "upgrade it to release 0.9 or later";

  @Test
  void aBrokerThatIsTooOldIsReportedWithoutRetries() throws IOException {
    try (var fake = new FakeCluster()) {
      List<String> features = List.of("attributes", "many-subscriptions");
      fake.on(Command.HELLO, request -> FakeCluster.hello(request, features, List.of()));
      var builder = MqClient.builder(fake.address(1)).startupTimeout(HOUR);
      assertThatThrownBy(builder::connect).hasMessageContaining(ADVICE);
      try (MqClient client = builder.build()) {
        assertThatThrownBy(client.producer("t").send("value")::join).hasMessageContaining(ADVICE);
        assertThatThrownBy(() -> client.groupConsumer("g", "t").poll(1, HOUR))
            .hasMessageContaining(ADVICE);
      }
    }
  }
}
