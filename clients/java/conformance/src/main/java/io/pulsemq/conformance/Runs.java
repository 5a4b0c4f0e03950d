package io.pulsemq.conformance;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Deadline;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.BiFunction;
import java.util.function.Supplier;

/** Summarizes messages as runs of consecutive offsets, without keeping them. */
final class Runs {
  private static final int POLL_MAX = 500;

  private final List<Run> runs = new ArrayList<>();
  private int count;
  private long bytes;

  private record Run(int partition, long first, int count) {}

  static String poll(BiFunction<Integer, Duration, List<ConsumerRecord>> poll, Request request) {
    var summary = new Runs();
    poll.apply(POLL_MAX, request.duration("wait").orElse(Deadline.FOREVER)).forEach(summary::add);
    return summary.toString();
  }

  static String take(Supplier<ConsumerRecord> next, Request request) {
    var summary = new Runs();
    for (int left = request.number("count").orElseThrow(); left > 0; left--) {
      summary.add(next.get());
    }
    return summary.toString();
  }

  private void add(ConsumerRecord record) {
    count++;
    bytes += record.value() == null ? 0 : record.value().length;
    int partition = record.partition().number();
    Run last = runs.isEmpty() ? null : runs.getLast();
    if (last != null && last.partition == partition && last.first + last.count == record.offset()) {
      runs.set(runs.size() - 1, new Run(partition, last.first, last.count + 1));
    } else {
      runs.add(new Run(partition, record.offset(), 1));
    }
  }

  @Override
  public String toString() {
    String list = Request.join(runs, run -> run.partition + ":" + run.first + ":" + run.count);
    return "count=" + count + " bytes=" + bytes + " runs=" + list;
  }
}
