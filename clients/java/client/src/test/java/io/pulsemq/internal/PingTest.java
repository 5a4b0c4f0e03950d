package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class PingTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @Test
  void aShortTimeoutShortensOnlyTheDefaultKeepalive() {
    assertThat(fitted(null)).isEqualTo(Duration.ofSeconds(2));
    assertThat(fitted(Duration.ofSeconds(3))).isEqualTo(Duration.ofSeconds(3));
  }

  private static Duration fitted(Duration set) {
    var pool =
        new ConnectionPool(
            new ClientSettings(
                List.of(), false, "", HOUR, HOUR, set, null, null, false, null, null));
    try {
      pool.fitKeepalive(Lane.PRODUCE, Duration.ofSeconds(18));
      return pool.keepalive(Lane.PRODUCE);
    } finally {
      pool.close();
    }
  }
}
