package io.pulsemq.consumer;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.BitSet;
import java.util.Random;
import org.junit.jupiter.api.Test;

class OpenRecordsTest {
  private static final int OFFSETS = 40;

  private static int epochOf(long offset) {
    return (int) Math.floorDiv(offset, 7);
  }

  @Test
  void twoSetsAgreeWithAModel() {
    var random = new Random(1);
    OpenRecords[] sets = {new OpenRecords(), new OpenRecords()};
    BitSet[] models = {new BitSet(), new BitSet()};
    for (int step = 0; step < 5000; step++) {
      int one = random.nextInt(2);
      int other = 1 - one;
      int base = random.nextInt(OFFSETS);
      int next = base + random.nextInt(random.nextBoolean() ? 3 : 12);
      switch (random.nextInt(4)) {
        case 0 -> {
          boolean any = !models[one].get(base, next).isEmpty();
          assertThat(sets[one].remove(base, next)).isEqualTo(any);
          models[one].clear(base, next);
        }
        case 1 -> {
          sets[one].transfer(base, next + 1, sets[other]);
          models[one].get(base, next + 1).stream().forEach(i -> models[other].set(base + i));
          models[one].clear(base, next + 1);
        }
        default -> {
          for (int at = base; at < next && !models[0].get(at) && !models[1].get(at); at++) {
            sets[one].add(at, at + 1, epochOf(at - 1), epochOf(at), at / 5);
            models[one].set(at);
          }
        }
      }
      assertEqual(sets[0], models[0], step);
      assertEqual(sets[1], models[1], step);
    }
  }

  @Test
  void collectedMessagesWithGapsAreBoundedAndStayUncommitted() {
    var progress = new GroupOffsets.Progress(null);
    long end = 4L * GroupOffsets.COLLECTED_RANGES_MAX;
    for (long at = 0; at < end; at += 2) {
      progress.open.add(at, at + 1, 0, 0, 0);
      progress.given = new Place(at + 1, 0);
      progress.collect(at, at + 1);
    }
    assertThat(progress.toCommit().offset()).isZero();
    int gaps = 0;
    for (long at = 0; at < end - 1; at++) {
      boolean covered = progress.collected.ceiling(at) == at;
      assertThat(covered || at % 2 == 1).as("offset %s is covered", at).isTrue();
      gaps += covered ? 0 : 1;
    }
    assertThat(gaps).isLessThan(GroupOffsets.COLLECTED_RANGES_MAX);
  }

  private static void assertEqual(OpenRecords set, BitSet model, int step) {
    var actual = new BitSet();
    for (long at = set.ceiling(0); at < Long.MAX_VALUE; at = set.ceiling(at + 1)) {
      actual.set((int) at);
    }
    assertThat(actual).as("the records after step %s", step).isEqualTo(model);
    assertThat(set.isEmpty()).isEqualTo(model.isEmpty());
    if (!model.isEmpty()) {
      int first = model.nextSetBit(0);
      assertThat(set.first()).isEqualTo(new Place(first, epochOf(first - 1)));
      assertThat(set.firstSince()).isEqualTo(first / 5);
    }
  }
}
