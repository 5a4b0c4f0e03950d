package io.pulsemq.consumer;

import java.util.ArrayList;
import java.util.List;

/**
 * A partition's records that were delivered and are not finished. They are kept as sorted ranges
 * that are not empty and don't overlap. Removing records in order allocates nothing.
 */
final class OpenRecords {
  /** The ranges before {@link #head} were removed. They stay, so that no removal shifts them. */
  private final List<Range> ranges = new ArrayList<>(0);

  private int head;

  /** The records in [base, next), which have one leader epoch and one delivery time. */
  private static final class Range {
    final int epoch;
    final long since;
    long base;
    long next;

    /** The leader epoch of the record before {@code base}. */
    int before;

    Range(long base, long next, int before, int epoch, long since) {
      this.base = base;
      this.next = next;
      this.before = before;
      this.epoch = epoch;
      this.since = since;
    }

    int epochBefore(long offset) {
      return offset > base ? epoch : before;
    }
  }

  boolean isEmpty() {
    return head == ranges.size();
  }

  /** Returns the position of the first record. The set must not be empty. */
  Place first() {
    Range first = ranges.get(head);
    return new Place(first.base, first.before);
  }

  /** Returns when the first record was delivered. The set must not be empty. */
  long firstSince() {
    return ranges.get(head).since;
  }

  /** Returns the lowest offset at or after this one, or {@code Long.MAX_VALUE} if there is none. */
  long ceiling(long offset) {
    int i = search(offset);
    return i == ranges.size() ? Long.MAX_VALUE : Math.max(offset, ranges.get(i).base);
  }

  boolean hasBelow(long offset) {
    return ceiling(0) < offset;
  }

  /** Returns whether the set has this record, and not another one that replaced it in the log. */
  boolean contains(ConsumerRecord record) {
    int i = search(record.offset());
    return i < ranges.size()
        && ranges.get(i).base <= record.offset()
        && ranges.get(i).epoch == record.leaderEpoch();
  }

  /** Returns the index of the first range that ends after an offset. */
  private int search(long offset) {
    int low = head;
    int high = ranges.size();
    while (low < high) {
      int middle = (low + high) >>> 1;
      if (offset < ranges.get(middle).next) {
        high = middle;
      } else {
        low = middle + 1;
      }
    }
    return low;
  }

  /** Adds the records in [base, next), none of which may be in the set. */
  void add(long base, long next, int before, int epoch, long since) {
    if (head > ranges.size() / 2) {
      ranges.subList(0, head).clear();
      head = 0;
    }
    int i = search(base);
    Range previous = i > head ? ranges.get(i - 1) : null;
    if (previous != null
        && previous.next == base
        && previous.epoch == epoch
        && previous.since == since) {
      previous.next = next;
    } else {
      ranges.add(i, new Range(base, next, before, epoch, since));
    }
  }

  /** Removes the records in [base, next), and returns whether there were any. */
  boolean remove(long base, long next) {
    int from = search(base);
    if (from == ranges.size() || Math.max(base, ranges.get(from).base) >= next) {
      return false;
    }
    Range first = ranges.get(from);
    if (first.base < base) {
      if (next < first.next) {
        ranges.add(from + 1, new Range(next, first.next, first.epoch, first.epoch, first.since));
      }
      first.next = base;
      from++;
    }
    int to = search(next);
    if (to < ranges.size() && ranges.get(to).base < next) {
      Range last = ranges.get(to);
      last.base = next;
      last.before = last.epoch;
    }
    if (from == head) {
      head = to;
    } else {
      ranges.subList(from, to).clear();
    }
    if (isEmpty()) {
      clear();
    }
    return true;
  }

  /** Moves the records in [base, next) to another set. */
  void transfer(long base, long next, OpenRecords target) {
    for (int i = search(base); i < ranges.size() && ranges.get(i).base < next; i++) {
      Range range = ranges.get(i);
      long from = Math.max(base, range.base);
      long to = Math.min(next, range.next);
      target.add(from, to, range.epochBefore(from), range.epoch, range.since);
    }
    remove(base, next);
  }

  /**
   * Merges the last ranges, so that at most {@code count} remain. The merged range also covers the
   * gaps between them.
   */
  void limitRanges(int count) {
    if (ranges.size() - head > count) {
      ranges.get(head + count - 1).next = ranges.getLast().next;
      ranges.subList(head + count, ranges.size()).clear();
    }
  }

  void clear() {
    ranges.clear();
    head = 0;
  }
}
