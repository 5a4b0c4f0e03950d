package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.HeartbeatResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class PingTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @Test
  void idleConnectionsShareThePingsOfABusyOne() throws Exception {
    var settings =
        new ClientSettings(List.of(), false, "", HOUR, HOUR, HOUR, null, null, false, null, null);
    var pool = new ConnectionPool(settings);
    try (var fake = new FakeCluster()) {
      pool.advertise(1, Address.parse(fake.address(1)));
      List<Connection> all = Stream.of(Lane.values()).map(lane -> pool.to(1, lane).join()).toList();
      all.get(0).call(new Call<>(Command.HEARTBEAT, writer -> {}, HeartbeatResponse::read));
      List<Integer> pingedAt = new ArrayList<>();
      for (int tick = 1; tick <= 12; tick++) {
        for (var ping : Failover.probe(all)) {
          ping.get();
          pingedAt.add(tick);
        }
      }
      assertThat(pingedAt).containsExactly(3, 6, 9, 12);

      // When the broker hangs, the idle connections stall as soon as the busy one.
      fake.on(Command.PING, request -> {});
      for (int tick = 1; tick <= 8; tick++) {
        Failover.probe(all);
      }
      assertThat(all).extracting(each -> each.silentTicks.get()).containsExactly(8, 8, 8);
    } finally {
      pool.close();
    }
  }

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
