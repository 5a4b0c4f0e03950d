package io.pulsemq.spring.listener;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class BatchLimitTest {
  /** Returns the sizes of the first batches of a backlog, with the default timeouts. */
  private static List<Integer> sizes(long millisPerCall, long millisPerRecord) {
    var limit = new BatchLimit(500, Duration.ofMinutes(1), Duration.ofMinutes(5));
    List<Integer> sizes = new ArrayList<>();
    while (sizes.size() < 5) {
      int count = limit.get();
      sizes.add(count);
      limit.processed(count, Duration.ofMillis(millisPerCall + count * millisPerRecord));
    }
    return sizes;
  }

  @Test
  void aQuickListenerReachesTheMaximum() {
    assertThat(sizes(0, 0)).containsExactly(100, 400, 500, 500, 500);
    assertThat(sizes(0, 1)).containsExactly(100, 400, 500, 500, 500);
  }

  @Test
  void aSlowListenerSettlesAtTenSeconds() {
    assertThat(sizes(0, 40)).containsExactly(100, 250, 250, 250, 250);
  }

  @Test
  void aListenerWithAFixedCostReachesTheMaximum() {
    assertThat(sizes(40_000, 0)).containsExactly(100, 200, 400, 500, 500);
  }
}
