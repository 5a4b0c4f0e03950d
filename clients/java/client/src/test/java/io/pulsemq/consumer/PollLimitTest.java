package io.pulsemq.consumer;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class PollLimitTest {
  private final PollLimit limit = new PollLimit(Duration.ofNanos(256));
  private long now;

  private List<Integer> batchSizes(int polls, long nanosPerMessage) {
    return Stream.generate(() -> poll(nanosPerMessage)).limit(polls).toList();
  }

  private int poll(long nanosPerMessage) {
    int count = Math.min(128, limit.next(now));
    limit.returned(count, now);
    now += count * nanosPerMessage;
    return count;
  }

  @Test
  void batchesThatFinishInTimeKeepTheirSize() {
    assertThat(batchSizes(3, 2)).containsOnly(128);
  }

  @Test
  void batchesShrinkAndGrowAgain() {
    assertThat(batchSizes(3, 4)).containsExactly(128, 16, 16);
    assertThat(batchSizes(4, 0)).containsExactly(16, 32, 64, 128);
    assertThat(batchSizes(3, 1000)).containsExactly(128, 1, 1);
  }
}
