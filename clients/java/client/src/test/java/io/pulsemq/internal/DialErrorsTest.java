package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqException;
import java.net.ConnectException;
import java.net.UnknownHostException;
import org.junit.jupiter.api.Test;

class DialErrorsTest {
  private static final Address ADDRESS = new Address("mq3", 9090);
  private final MqException refused = DialErrors.at(ADDRESS, new ConnectException());

  @Test
  void aNodeThatWasReachedBeforeGetsNoHint() {
    assertThat(DialErrors.ofNode(3, refused, true))
        .hasMessage("node 3 is down (connection refused at mq3:9090)")
        .hasCauseInstanceOf(ConnectException.class);
    assertThat(DialErrors.ofNode(3, DialErrors.at(ADDRESS, new UnknownHostException()), true))
        .hasMessage("node 3 is unreachable (unknown host at mq3:9090)");
  }

  @Test
  void aNodeThatWasNeverReachedMayAdvertiseTheWrongAddress() {
    assertThat(DialErrors.ofNode(3, refused, false))
        .hasMessageContainingAll("mq3:9090", "network.advertised-port");
  }
}
