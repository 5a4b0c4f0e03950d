package io.pulsemq.consumer;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class PollLimitTest {
  private final PollLimit limit = new PollLimit(Duration.ofNanos(4000));

  private List<Integer> batchSizes(int polls, long nanosPerMessage) {
    return Stream.generate(() -> poll(nanosPerMessage)).limit(polls).toList();
  }

  private int poll(long nanosPerMessage) {
    int count = limit.atMost(500);
    limit.processed(count, count * nanosPerMessage);
    return count;
  }

  @Test
  void batchesStartSmallAndGrow() {
    assertThat(batchSizes(4, 1)).containsExactly(100, 400, 500, 500);
  }

  @Test
  void batchesFitAQuarterOfThePollInterval() {
    assertThat(batchSizes(3, 50)).containsExactly(100, 20, 20);
    assertThat(batchSizes(4, 0)).containsExactly(20, 80, 320, 500);
    assertThat(batchSizes(3, 10_000)).containsExactly(500, 1, 1);
  }
}
