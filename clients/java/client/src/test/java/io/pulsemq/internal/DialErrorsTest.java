package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqException;
import java.io.IOException;
import java.net.ConnectException;
import java.net.UnknownHostException;
import java.util.List;
import org.junit.jupiter.api.Test;

class DialErrorsTest {
  private static final Address LOCAL = new Address("127.0.0.1", 9290);
  private static final Address REMOTE = new Address("mq3", 9090);
  private static final String HINT =
      ": check network.advertised-host (or listeners.NAME.advertised-host) on that node";

  private static MqException neverReached(Address address, IOException cause, Address seed) {
    return DialErrors.ofNode(3, DialErrors.at(address, cause), address, List.of(seed));
  }

  @Test
  void aNodeThatRefusesConnectionsIsDown() {
    assertThat(neverReached(LOCAL, new ConnectException(), LOCAL))
        .hasMessage("node 3 is down (connection refused at 127.0.0.1:9290)")
        .hasCauseInstanceOf(ConnectException.class);
  }

  @Test
  void onlyASuspectAddressGetsTheHint() {
    assertThat(neverReached(LOCAL, new ConnectException(), REMOTE))
        .hasMessage("node 3 is unreachable (connection refused at 127.0.0.1:9290)" + HINT);
    assertThat(neverReached(REMOTE, new UnknownHostException(), LOCAL))
        .hasMessage("node 3 is unreachable (unknown host at mq3:9090)" + HINT);
    assertThat(
            DialErrors.ofNode(
                3, DialErrors.at(REMOTE, new UnknownHostException()), null, List.of(LOCAL)))
        .hasMessage("node 3 is unreachable (unknown host at mq3:9090)");
  }
}
