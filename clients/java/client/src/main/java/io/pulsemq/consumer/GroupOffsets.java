package io.pulsemq.consumer;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.Topic;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CommitOffsetItem;
import io.pulsemq.protocol.CommitOffsetRequest;
import io.pulsemq.protocol.CommitOffsetResponse;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.FetchOffsetsItem;
import io.pulsemq.protocol.FetchOffsetsRequest;
import io.pulsemq.protocol.FetchOffsetsResponse;
import io.pulsemq.protocol.FetchOffsetsResult;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** The partitions that a member has taken over, and how far each is processed and committed. */
final class GroupOffsets {
  /**
   * Bounds the memory of a manual handler that neither acks nor commits. Beyond it, a range also
   * covers the gaps between records, so only a commit releases it.
   */
  static final int COLLECTED_RANGES_MAX = 1 << 14;

  private final Cluster cluster;
  private final String group;

  /** Guarded by the monitor of the fetcher, as are the fields of its values. */
  private final Map<Partition, Progress> owned = new LinkedHashMap<>();

  /** The partitions that may have uncommitted work. A commit looks only at these. */
  private final Set<Progress> active = new LinkedHashSet<>();

  private final Object monitor;

  /** Whether the member has closed. It keeps its partitions' epochs, for a late commit. */
  boolean released;

  static final class Progress {
    final Ownership ownership;
    final Backoff backoff = Backoff.retry();
    final OpenRecords open = new OpenRecords();

    /** The records of successful handlers in manual mode, until an explicit ack or commit. */
    final OpenRecords collected = new OpenRecords();

    /** The position after the last record that was handed out. */
    Place given = Place.UNKNOWN;

    private Place processed = Place.UNKNOWN;

    /** Whether records were finished since {@link #processed} was computed. */
    private boolean advanced;

    /** The processed offset at the last UNFINISHED error. */
    long processedAtError = Place.UNKNOWN.offset();

    long committed = -1;

    /** The first offset of the last read, or {@code Long.MAX_VALUE} if it had none here. */
    long readFrom = Long.MAX_VALUE;

    /** The handler calls that have returned, and wait for their sends. */
    final SendingCalls sending = new SendingCalls();

    /**
     * The first open offset of each such call at the time of a seek. No commit passes it until the
     * call ends, even if the seek has delivered its records to another call.
     */
    final Map<HandlerCalls.Call, Long> heldThroughSeek = new HashMap<>();

    /** The lowest offset that was handed out. */
    long firstGiven = Long.MAX_VALUE;

    /** Whether a handler was still running when the member gave up the partition. */
    boolean callCanceled;

    /** The last range of offsets in which the fetcher found no records. */
    long gapStart;

    Place gapEnd = Place.UNKNOWN;

    /** Whether the position has been moved since the takeover. */
    boolean moved;

    /** The offset at which the application's commit timed out, or -1. */
    long timedOut = -1;

    /** Somebody else has the partition. */
    boolean lost;

    PartitionAcks acks = new PartitionAcks();

    Progress(Ownership ownership) {
      this.ownership = ownership;
    }

    /** Returns the position before which all records are finished. */
    Place processed() {
      if (advanced) {
        Place first = open.isEmpty() ? given : open.first();
        setProcessed(acks.held.hasBelow(first.offset()) ? acks.held.first() : first);
      }
      return processed;
    }

    void setProcessed(Place place) {
      processed = place;
      advanced = false;
    }

    /** Ends a call's hold through a seek, and returns the held offset if there was one. */
    @Nullable Long releaseHold(HandlerCalls.Call call) {
      // Even an empty map would compute the call's identity hash, which is slow the first time.
      return heldThroughSeek.isEmpty() ? null : heldThroughSeek.remove(call);
    }

    /** Returns whether the application is expected to ack some of the records. */
    boolean isBusy() {
      return !open.isEmpty() && !acks.rewind && !lost;
    }

    /** Finishes the open records in [base, next), unless they await their redelivery. */
    void finish(long base, long next) {
      advanced |= !acks.rewind && open.remove(base, next);
    }

    /** Works like {@link #finish}, but the consumer doesn't commit the records by itself. */
    void collect(long base, long next) {
      if (!acks.rewind && open.ceiling(base) < next) {
        collected.remove(base, next); // A merged range may cover them already.
        open.transfer(base, next, collected);
        collected.limitRanges(COLLECTED_RANGES_MAX);
        advanced = true;
      }
    }

    /** Finishes an open record, even if its transaction was aborted. */
    void skip(long offset) {
      if (!acks.unknown && open.remove(offset, offset + 1)) {
        advanced = true;
        acks.rewind &= !open.isEmpty() || acks.open != null;
      }
    }

    /** Returns the position after the processed records, and after a gap that follows them. */
    Place toCommit() {
      Place done = processed();
      boolean reached = done.offset() >= gapStart || given.offset() < 0 && !moved;
      Place end = reached && gapEnd.offset() > done.offset() ? gapEnd : done;
      for (long held : heldThroughSeek.values()) {
        end = held < end.offset() ? Place.at(held) : end;
      }
      return collected.hasBelow(end.offset()) ? collected.first() : end;
    }

    boolean needsCommit() {
      return !lost && !acks.inDoubt() && toCommit().offset() > committed;
    }

    /** Returns whether a record before this position was handed out, and is not committed. */
    boolean uncommittedBefore(Place end) {
      return end.offset() > Math.max(committed, firstGiven);
    }

    private boolean isIdle() {
      boolean waiting = acks.blocked() || !heldThroughSeek.isEmpty();
      return !waiting && !needsCommit() && open.isEmpty() && collected.isEmpty();
    }

    boolean offline() {
      return timedOut > committed && needsCommit();
    }

    void transactionCommitted() {
      acks.held.clear();
      open.remove(0, acks.staged.offset());
      collected.remove(0, acks.staged.offset());
      acks.rewind &= !open.isEmpty();
      committed = Math.max(committed, acks.staged.offset());
      advanced = true;
    }
  }

  GroupOffsets(Cluster cluster, String group, Object monitor) {
    this.cluster = cluster;
    this.group = group;
    this.monitor = monitor;
  }

  Map<Partition, Progress> owned() {
    return owned;
  }

  boolean isOwned(GroupOffsets.Progress progress) {
    return !progress.lost && owned.get(progress.ownership.partition()) == progress;
  }

  /** Makes commits look at a partition until it is idle again. The caller holds the monitor. */
  void activate(Progress progress) {
    active.add(progress);
  }

  /** Records the gap that a cursor has passed, if any. The caller holds the monitor. */
  void noteGap(Cursor cursor) {
    Progress progress = owned.get(cursor.partition);
    progress.gapStart = cursor.given.offset();
    progress.gapEnd = cursor.position.equals(cursor.given) ? Place.UNKNOWN : cursor.position;
    activate(progress);
  }

  boolean shouldRetry(MqException failure) {
    return cluster.shouldRetry(failure);
  }

  /** Returns the partitions that have uncommitted work. The caller holds the monitor. */
  Set<Progress> active() {
    active.removeIf(each -> each.isIdle() || owned.get(each.ownership.partition()) != each);
    return active;
  }

  Set<Partition> activeWhere(Predicate<Progress> condition) {
    synchronized (monitor) {
      return select(active(), condition);
    }
  }

  /** Returns the partitions whose acked records can no longer be committed after a close. */
  Set<Partition> lostAfterClose() {
    synchronized (monitor) {
      return released
          ? where(each -> each.lost && each.uncommittedBefore(each.processed()))
          : Set.of();
    }
  }

  Set<Partition> where(Predicate<Progress> condition) {
    return select(owned.values(), condition);
  }

  private Set<Partition> select(Collection<Progress> among, Predicate<Progress> condition) {
    synchronized (monitor) {
      return among.stream()
          .filter(condition)
          .map(progress -> progress.ownership.partition())
          .collect(Collectors.toUnmodifiableSet());
    }
  }

  /** Fences former owners. The broker responds once no transaction has staged an offset. */
  CompletableFuture<FetchOffsetsResult> fetch(Ownership ownership) {
    Partition partition = ownership.partition();
    var item = new FetchOffsetsItem(ownership.topicId(), partition.number(), ownership.epoch());
    var request = new FetchOffsetsRequest(group, false, List.of(item));
    return cluster
        .callLeader(
            partition,
            Lane.GROUP,
            new Call<>(Command.FETCH_OFFSETS, request::write, FetchOffsetsResponse::read))
        .thenApply(
            answer -> {
              FetchOffsetsResult found = answer.items().get(0);
              if (found.error().code() != Code.OFFSET_OUT_OF_RANGE.number) {
                Require.success(found.error());
              }
              return found;
            });
  }

  /** Returns the pause before the next request for a partition. */
  CompletableFuture<Void> recover(Progress progress, MqException failure) {
    return cluster.metadata().recover(progress.ownership.partition(), failure, progress.backoff);
  }

  /** Fences former owners, and finds where to read from. A pinned start becomes an offset. */
  CompletableFuture<Cursor> takeOver(Ownership ownership, Position start, boolean pin) {
    Partition partition = ownership.partition();
    return fetch(ownership)
        .thenCompose(
            found -> {
              if (found.committed() >= 0) {
                return completedFuture(
                    new Cursor(
                        partition,
                        ownership.topicId(),
                        null,
                        new Place(found.committed(), found.lastEpoch())));
              }
              CompletableFuture<Position> pinned =
                  pin
                      ? cluster.offset(partition, start).thenApply(Position::offset)
                      : completedFuture(start);
              return pinned.thenApply(
                  at -> new Cursor(partition, ownership.topicId(), at, Place.UNKNOWN));
            });
  }

  /** Lets the next commit cover the records of successful handlers in manual mode. */
  void ackCollected() {
    synchronized (monitor) {
      active().forEach(progress -> progress.collected.clear());
    }
  }

  /** Commits for the application, which waits only once for an offline partition. */
  void commitAndWait() {
    Deadline deadline = Deadline.after(cluster.settings().requestTimeout());
    Map<Progress, Long> due;
    Set<Partition> offline;
    synchronized (monitor) {
      due =
          active().stream()
              .filter(Progress::needsCommit)
              .collect(Collectors.toMap(each -> each, each -> each.toCommit().offset()));
      offline = offlineAmongHealthy();
    }
    // Even a single attempt would take seconds if it had to connect.
    List<Partition> unreachable =
        offline.stream().filter(each -> !cluster.probeLeader(each, Lane.GROUP)).toList();
    CompletableFuture<Void> singleAttempt =
        commitOnce(
            each -> offline.contains(each) && !unreachable.contains(each), this::recover, false);
    try {
      commit(each -> !offline.contains(each), deadline);
      deadline.await(singleAttempt);
      if (!unreachable.isEmpty()) {
        throw new MqException(Kind.CONNECTION, "no connection to the leader of " + unreachable);
      }
    } catch (MqException e) {
      if (e.kind() == Kind.TIMEOUT) {
        synchronized (monitor) {
          due.forEach((progress, offset) -> progress.timedOut = offset);
        }
      } else if (e.retriable()) {
        throw new MqException(Kind.TIMEOUT, "a partition is still unavailable after a timeout", e);
      }
      throw e;
    }
  }

  /** Returns the offline partitions, or none if waiting for them would delay no other partition. */
  private Set<Partition> offlineAmongHealthy() {
    Set<Partition> offline = activeWhere(Progress::offline);
    if (offline.isEmpty()) {
      return offline;
    }
    Set<Object> down = offline.stream().map(this::leader).collect(Collectors.toSet());
    boolean anyHealthy =
        owned.values().stream()
            .filter(each -> !each.offline())
            .anyMatch(
                each -> each.needsCommit() || !down.contains(leader(each.ownership.partition())));
    return anyHealthy ? offline : Set.of();
  }

  /** Commits the selected partitions, and retries until the deadline. */
  void commit(Predicate<Partition> selected, Deadline deadline) {
    Map<Progress, Backoff> backoffs = new HashMap<>();
    Map<Progress, CompletableFuture<Void>> pauses = new HashMap<>();
    BiConsumer<Progress, MqException> failed =
        (progress, failure) -> {
          Backoff backoff = backoffs.computeIfAbsent(progress, key -> Backoff.retry());
          Partition partition = progress.ownership.partition();
          pauses.put(progress, cluster.metadata().recover(partition, failure, backoff));
        };
    Cluster.retry(
        deadline,
        () -> commitOnce(selected, failed, false),
        failure -> CompletableFuture.allOf(pauses.values().toArray(CompletableFuture<?>[]::new)));
    backoffs.values().forEach(Backoff::reset);
  }

  /** Tries once to commit all partitions. Nobody waits for that, so the broker may defer it. */
  CompletableFuture<Void> commitInBackground() {
    return commitOnce(partition -> true, this::recover, true);
  }

  /** Tries once to commit the selected partitions, with one request for each leader. */
  private CompletableFuture<Void> commitOnce(
      Predicate<Partition> selected, BiConsumer<Progress, MqException> failed, boolean deferrable) {
    Map<Object, List<Progress>> byLeader = new HashMap<>();
    synchronized (monitor) {
      for (Progress progress : active()) {
        Partition partition = progress.ownership.partition();
        if (progress.needsCommit() && selected.test(partition)) {
          byLeader.computeIfAbsent(leader(partition), key -> new ArrayList<>()).add(progress);
        }
      }
      return CompletableFuture.allOf(
          byLeader.values().stream()
              .map(due -> send(due, failed, deferrable))
              .toArray(CompletableFuture<?>[]::new));
    }
  }

  /** A partition whose leader is not known goes alone. */
  private Object leader(Partition partition) {
    Topic topic = cluster.metadata().known(partition.topic());
    return topic == null || partition.number() >= topic.size()
        ? partition
        : topic.leaders().get(partition.number()).node();
  }

  private CompletableFuture<Void> send(
      List<Progress> due, BiConsumer<Progress, MqException> failed, boolean deferrable) {
    List<CommitOffsetItem> items =
        due.stream()
            .map(
                each ->
                    new CommitOffsetItem(
                        each.ownership.topicId(),
                        each.ownership.partition().number(),
                        each.ownership.epoch(),
                        each.toCommit().offset(),
                        each.toCommit().epoch(),
                        ""))
            .toList();
    var call =
        new Call<>(
            Command.COMMIT_OFFSET,
            new CommitOffsetRequest(group, false, items).withDeferrable(deferrable)::write,
            CommitOffsetResponse::read);
    return cluster
        .callLeader(due.get(0).ownership.partition(), Lane.GROUP, call)
        .handle(
            (answer, error) -> {
              MqException first = null;
              synchronized (monitor) {
                for (int i = 0; i < due.size(); i++) {
                  Progress progress = due.get(i);
                  MqException failure =
                      error != null
                          ? Loop.unwrap(error)
                          : refusal(items.get(i), answer.items().get(i).error());
                  if (failure == null) {
                    progress.committed = Math.max(progress.committed, items.get(i).offset());
                    progress.timedOut = -1;
                    progress.backoff.reset();
                    continue;
                  }
                  progress.lost |= failure.code() == Code.STALE_EPOCH;
                  failed.accept(progress, failure);
                  if (first == null) {
                    first =
                        new MqException("cannot commit " + progress.ownership.partition(), failure);
                  }
                }
              }
              if (first != null) {
                throw first;
              }
              return null;
            });
  }

  private static @Nullable MqException refusal(CommitOffsetItem item, Failure error) {
    boolean nothingLeftBefore =
        error.offsets() != null && item.offset() < error.offsets().earliest();
    return error.code() == Code.NONE.number || nothingLeftBefore ? null : new MqException(error);
  }
}
