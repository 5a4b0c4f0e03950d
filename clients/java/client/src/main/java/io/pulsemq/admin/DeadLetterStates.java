package io.pulsemq.admin;

import io.pulsemq.MqException;
import io.pulsemq.OutcomeUnknownException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.TransactionNames;
import io.pulsemq.internal.TransactionWrite;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.TransactionBatches;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.DeadLetterRange;
import io.pulsemq.protocol.DeadLetterState;
import io.pulsemq.protocol.DescribeDeadLettersRequest;
import io.pulsemq.protocol.DescribeDeadLettersResponse;
import io.pulsemq.protocol.MarkDeadLettersRequest;
import io.pulsemq.protocol.MarkDeadLettersResponse;
import io.pulsemq.protocol.ReplayChecks;
import io.pulsemq.protocol.TransactionRef;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.TreeMap;
import org.jspecify.annotations.Nullable;

/** Reads and changes the broker's states of the dead letters in one partition. */
final class DeadLetterStates {
  private final Cluster cluster;
  private final Admin admin;
  private final Partition partition;

  /** Maps the start of each range of replayed or discarded messages to its end. */
  private final TreeMap<Long, Long> finished = new TreeMap<>();

  DeadLetterStates(Cluster cluster, Admin admin, Partition partition) {
    this.cluster = cluster;
    this.admin = admin;
    this.partition = partition;
  }

  /** Reads the states, and returns false if the feature level is too low to change them. */
  boolean load() {
    DescribeDeadLettersResponse page;
    do {
      long from = finished.isEmpty() ? 0 : finished.lastEntry().getValue();
      page =
          admin.askLeader(
              partition,
              id ->
                  new Call<>(
                      Command.DESCRIBE_DEAD_LETTERS,
                      new DescribeDeadLettersRequest(id, partition.number(), from)::write,
                      DescribeDeadLettersResponse::read));
      page.ranges().forEach(r -> finished.put(Math.max(from, r.baseOffset()), r.nextOffset()));
    } while (page.more());
    return page.canMark();
  }

  /** Returns the first offset, at or after this one, that was waiting when the states were read. */
  long nextWaiting(long offset) {
    long next = offset;
    Map.Entry<Long, Long> range;
    while ((range = finished.floorEntry(next)) != null && range.getValue() > next) {
      next = range.getValue();
    }
    return next;
  }

  boolean discard(long offset) {
    return !mark(List.of(offset), DeadLetterState.DISCARDED, false, null).isEmpty();
  }

  /**
   * Atomically marks up to 1,000 offsets as replayed and sends their messages. Unless {@code again}
   * is true, it skips those that are no longer waiting. It returns the number sent.
   */
  long replay(SortedMap<Long, ProducerRecord> messages, boolean again) {
    Deadline deadline = admin.deadline();
    Backoff backoff = Backoff.retry();
    while (true) {
      try {
        return transact(messages, again);
      } catch (MqException e) {
        // A failover or a lost connection aborts the transaction, along with its marks.
        if (e instanceof OutcomeUnknownException
            || !TransactionNames.RETIRED.contains(e.code())
            || deadline.passed()) {
          throw e;
        }
        deadline.atMost(backoff.next(e)).sleep();
      }
    }
  }

  private long transact(SortedMap<Long, ProducerRecord> messages, boolean again) {
    TransactionNames.Name name = cluster.transactionNames().take(Duration.ZERO);
    var batches = new TransactionBatches(cluster, new ReplayChecks(false, 0));
    Runnable flush = () -> TransactionWrite.sendAll(cluster, batches.writes(name.ref()));
    long sent = 0;
    try {
      for (var range : mark(messages.keySet(), DeadLetterState.REPLAYED, again, name.ref())) {
        for (var message : messages.subMap(range.baseOffset(), range.nextOffset()).values()) {
          batches.add(message, flush);
          sent++;
        }
      }
      flush.run();
      name.commit();
    } catch (RuntimeException | Error e) {
      name.drop(!(e instanceof OutcomeUnknownException));
      batches.report(e);
      throw e;
    }
    batches.report(null);
    return sent;
  }

  private List<DeadLetterRange> mark(
      Collection<Long> offsets, int state, boolean again, @Nullable TransactionRef ref) {
    var ranges = offsets.stream().map(at -> new DeadLetterRange(at, at + 1, state)).toList();
    return admin
        .askLeader(
            partition,
            id ->
                new Call<>(
                    Command.MARK_DEAD_LETTERS,
                    new MarkDeadLettersRequest(id, partition.number(), ranges, again, ref)::write,
                    MarkDeadLettersResponse::read))
        .marked();
  }
}
