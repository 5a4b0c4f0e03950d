package io.pulsemq.queue;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.GroupStart;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.MemberEndedException;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Membership.Assignment;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.batch.RecordBatch;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.LeasedPush;
import io.pulsemq.protocol.LeasedRange;
import io.pulsemq.protocol.Settlement;
import io.pulsemq.wire.Malformed;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Leases from the partitions that a member is assigned: "Queue groups" in
 * docs/protocol/behaviour.md. Events only change what is wanted or known; {@link #reconcile} then
 * takes the next step for each partition.
 */
final class QueueMember implements Membership.Listener {
  private static final Logger LOG = ClientLogger.of(QueueConsumer.class);
  private static final Set<Code> AWAITED =
      EnumSet.of(Code.UNKNOWN_TOPIC, Code.INVALID_PARTITION, Code.STALE_EPOCH, Code.UNKNOWN_GROUP);

  /** Completes with the permanent error that ends the member, which must then leave its group. */
  final CompletableFuture<MqException> fatalError = new CompletableFuture<>();

  final Inbox inbox;
  private final QueueContext context;
  private final GroupStart groupStart;
  private final Loop loop;
  private final Map<Key, Source> sources = new HashMap<>();

  /** The sources that may need a step, so that a job costs the same on any number of partitions. */
  private final Set<Source> changed = new LinkedHashSet<>();

  /** The offset after the highest one that each partition has delivered, under any member ID. */
  private final Map<PartitionId, Long> receivedEnds = new HashMap<>();

  private final Set<Key> unwanted = new LinkedHashSet<>();
  private final List<LeaseSubscription> subscriptions = new ArrayList<>();
  private @Nullable Assignment assignment;
  private volatile CompletableFuture<Void> unsubscribed = completedFuture(null);
  private boolean paused;
  private boolean closing;
  private boolean scheduled;

  private record Key(String memberId, UUID topicId, long partition) {}

  private record PartitionId(UUID topicId, long partition) {}

  /** A partition under one member id. It stays until that id has nothing left to settle. */
  private static final class Source {
    final Settler settler;

    /** The partition's settlers under former member IDs, whose jobs may still be running. */
    final List<Settler> earlier;

    final Backoff backoff = Backoff.reconnect();
    final Backoff resume = Backoff.resume();
    CompletableFuture<Void> pause = completedFuture(null);

    /** What the assignment says, what the subscription has, and what was refused for good. */
    @Nullable Ownership wanted;

    @Nullable Ownership added;
    @Nullable Ownership refused;
    @Nullable LeaseSubscription subscription;

    /** The connection that it will subscribe on once its earlier settlers are idle. */
    @Nullable Connection awaited;

    boolean needsStart;
    boolean busy;

    Source(Settler settler, List<Settler> earlier) {
      this.settler = settler;
      this.earlier = earlier;
    }

    Partition partition() {
      return settler.ownership.partition();
    }
  }

  QueueMember(Cluster cluster, QueueConsumer.Settings settings) {
    inbox = new Inbox(settings, this::schedule);
    groupStart = new GroupStart(cluster.metadata(), settings.start());
    loop = new Loop("queue", inbox);
    context = new QueueContext(cluster, settings, loop, new Outcomes());
  }

  void start() {
    loop.every(Duration.ofMillis(200), this::extendUnsubscribed);
    loop.every(
        Duration.ofMillis(25),
        () -> {
          inbox.renew();
          inbox.releaseSurplus(subscriptions.size() > 1);
          retire();
          reconcile();
        });
  }

  @Override
  public void joining() {
    groupStart.prepare();
  }

  @Override
  public void assigned(Assignment next) {
    change(() -> assignment = next);
  }

  @Override
  public void removed() {
    change(() -> assignment = null);
  }

  @Override
  public void renewed(Deadline sessionEnd) {
    inbox.renewSession(sessionEnd);
  }

  @Override
  public void interrupted(MqException cause) {
    inbox.tell(cause);
  }

  @Override
  public void failed(MqException cause) {
    change(
        () -> {
          if (!closing) {
            closing = true;
            var reason = new MemberEndedException(context.group(), cause);
            LOG.log(Level.WARNING, reason.getMessage());
            fatalError.complete(cause);
            inbox.end(reason);
          }
        });
  }

  Optional<MqException> temporaryFailure() {
    synchronized (inbox) {
      return sources.values().stream()
          .filter(source -> source.wanted != null)
          .map(source -> source.resume.cause())
          .filter(Objects::nonNull)
          .findFirst();
    }
  }

  void pause(boolean pause) {
    change(() -> paused = pause);
  }

  private void change(Runnable event) {
    synchronized (inbox) {
      event.run();
      sources.values().forEach(source -> source.wanted = null);
      unwanted.addAll(sources.keySet());
      if (assignment == null || paused || closing) {
        inbox.release(message -> true);
      } else {
        String memberId = assignment.memberId();
        List<String> knownIds = sources.keySet().stream().map(Key::memberId).distinct().toList();
        for (Ownership each : assignment.partitions()) {
          var key = new Key(memberId, each.topicId(), each.partition().number());
          Source source = sources.computeIfAbsent(key, absent -> newSource(key, each, knownIds));
          source.wanted = each;
          unwanted.remove(key);
        }
      }
      sources.values().forEach(source -> source.settler.setStopped(source.wanted == null));
      changed.addAll(sources.values());
      reconcile();
      if (assignment != null) {
        assignment.applied().run();
      }
    }
  }

  private Source newSource(Key key, Ownership ownership, List<String> knownIds) {
    List<Settler> earlier =
        knownIds.stream()
            .map(id -> sources.get(new Key(id, key.topicId, key.partition)))
            .filter(Objects::nonNull)
            .map(source -> source.settler)
            .toList();
    return new Source(new Settler(context, key.memberId, ownership, this::settled), earlier);
  }

  private void revisit(Source source) {
    changed.add(source);
    schedule();
  }

  private void schedule() {
    if (!scheduled) {
      scheduled = true;
      loop.execute(
          () -> {
            scheduled = false;
            reconcile();
          });
    }
  }

  /** A new subscription gets its first credit once its partitions have nothing left to settle. */
  private void settled() {
    for (LeaseSubscription subscription : subscriptions) {
      if (subscription.fresh) {
        schedule();
      }
    }
  }

  private void reconcile() {
    for (var each = changed.iterator(); each.hasNext(); each.remove()) {
      Source source = each.next();
      if (source.busy || Objects.equals(source.added, source.wanted)) {
        continue;
      }
      if (source.added != null) {
        remove(source);
      } else if (source.pause.isDone() && !source.wanted.equals(source.refused)) {
        add(source, source.wanted);
      }
    }
    for (LeaseSubscription subscription : subscriptions) {
      if (!subscription.fresh || hasReclaimed(subscription)) {
        if (subscription.fresh) {
          sourcesOf(subscription).forEach(source -> source.settler.resuming = false);
        }
        long node = subscription.connection.hello().nodeId();
        subscription.grant(() -> context.results().isFull() ? 0 : inbox.demandFrom(node));
      }
    }
  }

  private boolean hasReclaimed(LeaseSubscription subscription) {
    return sources.values().stream()
        .filter(
            source ->
                source.subscription == subscription || source.awaited == subscription.connection)
        .allMatch(source -> !source.busy && source.settler.isIdle());
  }

  private Stream<Source> sourcesOf(LeaseSubscription subscription) {
    return sources.values().stream().filter(source -> source.subscription == subscription);
  }

  private <T> void step(Source source, CompletableFuture<T> future, Consumer<T> then) {
    source.busy = true;
    loop.when(
        future,
        value -> {
          source.busy = false;
          then.accept(value);
          revisit(source);
        },
        failure -> {
          source.busy = false;
          detach(source, failure);
        });
  }

  private void add(Source source, Ownership ownership) {
    Cluster cluster = context.cluster();
    CompletableFuture<Long> start =
        source.needsStart
            ? cluster.offset(source.partition(), groupStart.of(ownership))
            : completedFuture(-1L);
    step(
        source,
        start.thenCompose(offset -> cluster.leader(source.partition(), Lane.CONSUME)),
        route -> {
          source.awaited = route.connection();
          step(
              source,
              reclaimEarlierJobs(source),
              done -> {
                source.awaited = null;
                if (ownership.equals(source.wanted)) {
                  subscribe(source, ownership, route.connection(), start.join());
                }
              });
        });
  }

  /** Keeps the broker from leasing the jobs of former member IDs to this one. */
  private CompletableFuture<Void> reclaimEarlierJobs(Source source) {
    source.earlier.forEach(inbox::extendRunning);
    return CompletableFuture.allOf(
        source.earlier.stream().map(Settler::whenIdle).toArray(CompletableFuture<?>[]::new));
  }

  private void subscribe(Source source, Ownership ownership, Connection leader, long start) {
    source.subscription = subscription(leader, source.settler.memberId);
    source.settler.resuming = source.subscription.fresh;
    source.added = ownership;
    var id = new PartitionId(ownership.topicId(), ownership.partition().number());
    step(
        source,
        source.subscription.add(ownership, start, receivedEnds.getOrDefault(id, 1L)),
        done -> {
          source.needsStart = false;
          confirmResumed(source);
          if (source.settler.disconnected && source.added != null) {
            source.settler.disconnected = false;
            inbox.reclaim(source.settler);
          }
        });
  }

  /** Ends a logged wait even if the partition has no jobs, unless another error follows. */
  private void confirmResumed(Source source) {
    if (source.resume.cause() == null && source.backoff.cause() == null) {
      return;
    }
    CompletableFuture<Void> lastPause = source.pause;
    loop.after(
        Backoff.PUSH_ERROR_WINDOW,
        () -> {
          if (source.added != null && source.pause == lastPause) {
            source.backoff.reset();
            source.resume.reset();
          }
        });
  }

  private void remove(Source source) {
    LeaseSubscription subscription = Objects.requireNonNull(source.subscription);
    step(source, subscription.remove(source.added), answer -> source.added = null);
  }

  private LeaseSubscription subscription(Connection connection, String memberId) {
    for (LeaseSubscription each : subscriptions) {
      if (each.connection == connection && each.memberId.equals(memberId)) {
        return each;
      }
    }
    var made =
        new LeaseSubscription(context, inbox.pace, connection, memberId, this::leased, this::ended);
    subscriptions.add(made);
    return made;
  }

  private void ended(LeaseSubscription subscription, MqException failure) {
    subscriptions.remove(subscription);
    // They come back together, so that none of them finds the credit given out already.
    List<Source> cut = sourcesOf(subscription).toList();
    for (Source source : cut) {
      detach(source, failure);
      source.pause = cut.get(0).pause;
    }
    if (!cut.isEmpty()) {
      loop.after(cut.get(0).pause, () -> cut.forEach(this::revisit));
    }
  }

  private void detach(Source source, MqException failure) {
    source.added = null;
    source.subscription = null;
    source.settler.resuming = true;
    source.settler.disconnected =
        inbox.held().anyMatch(message -> message.settler == source.settler);
    boolean notBegun = failure.code() == Code.OFFSET_OUT_OF_RANGE;
    if (notBegun && !source.needsStart) {
      source.needsStart = true;
    } else if (context.cluster().shouldRetry(failure)
        || AWAITED.contains(failure.code())
        || notBegun && !(context.settings().start() instanceof Position.Offset)) {
      context.cluster().warnOfStorageError(source.partition(), failure);
      source.pause =
          context.cluster().metadata().recover(source.partition(), failure, source.backoff);
      loop.after(source.pause, () -> revisit(source));
    } else if (source.wanted != null) {
      stop(source, failure);
    }
    revisit(source);
  }

  private void stop(Source source, MqException failure) {
    var notice = new PartitionException(source.partition(), failure, true);
    if (failure.temporary()) {
      if (source.resume.warn("leases from " + source.partition(), failure)) {
        inbox.tell(notice);
      }
      long millis = source.resume.next(failure).toMillis();
      source.pause = new CompletableFuture<>();
      source.pause.completeOnTimeout(null, millis, TimeUnit.MILLISECONDS);
      loop.after(source.pause, () -> revisit(source));
      return;
    }
    source.refused = source.wanted;
    inbox.tell(notice);
    if (failure.code() == Code.OFFSET_OUT_OF_RANGE) { // The application chose this start offset.
      LOG.log(Level.WARNING, notice.getMessage());
    } else {
      failed(notice);
    }
  }

  private void leased(LeaseSubscription subscription, LeasedPush push) {
    Source source = sources.get(new Key(subscription.memberId, push.topicId(), push.partition()));
    if (source == null) {
      return;
    }
    if (!push.leases().isEmpty()) {
      source.backoff.reset();
      source.resume.reset();
      source.settler.node = subscription.connection.hello().nodeId();
      long end = push.leases().getLast().nextOffset();
      receivedEnds.merge(new PartitionId(push.topicId(), push.partition()), end, Math::max);
      // If the partition has a new subscription, its leader was told that these never arrived.
      accept(source, push, source.subscription != null && source.subscription != subscription);
    }
    if (push.error() != null && source.subscription == subscription) {
      detach(source, new MqException(push.error()));
    }
    schedule();
  }

  private void accept(Source source, LeasedPush push, boolean late) {
    Map<Long, ConsumerRecord> records = new HashMap<>();
    String damage = "";
    try {
      for (RecordBatch batch : RecordBatch.split(push.batches())) {
        batch
            .records(source.partition(), push.leases().getFirst().baseOffset())
            .forEach(record -> records.put(record.offset(), record));
      }
    } catch (Malformed e) {
      damage = e.getMessage();
      inbox.tell(
          new PartitionException(
              source.partition(), new MqException(Code.CORRUPT_BATCH, damage), false));
    }
    for (LeasedRange range : push.leases()) {
      for (long offset = range.baseOffset(); offset < range.nextOffset(); offset++) {
        ConsumerRecord record = records.get(offset);
        if (record == null) {
          // Compaction has taken it, or it cannot be read and has to use up its attempts.
          source.settler.add(
              offset,
              range.attempt(),
              damage.isEmpty() ? Settlement.ACK : Settlement.NACK,
              Duration.ZERO,
              damage);
        } else if (source.wanted == null || late) {
          source.settler.add(offset, range.attempt(), Settlement.RELEASE, Duration.ZERO, "");
        } else {
          inbox.add(
              new QueueMessage(
                  inbox, source.settler, record, range, Duration.ofMillis(push.timeoutMs())));
        }
      }
    }
  }

  /**
   * Extends the running jobs of partitions that the worker no longer leases from. No push reports
   * that their leader has moved, and a new leader may reserve those jobs for only a second.
   */
  private void extendUnsubscribed() {
    for (Key key : unwanted) {
      Source source = sources.get(key);
      // On a slow link, more extensions would keep an awaited settler from ever becoming idle.
      if (!source.settler.hasUnsentExtension() && !source.settler.isAwaited()) {
        inbox.extendRunning(source.settler);
      }
    }
  }

  /** Ends what belongs to former member ids, once nothing is left to settle under them. */
  private void retire() {
    if (assignment == null) {
      return;
    }
    String current = assignment.memberId();
    for (var keys = unwanted.iterator(); keys.hasNext(); ) {
      Key key = keys.next();
      Source source = sources.get(key);
      if (!key.memberId.equals(current)
          && isDrained(source)
          && inbox.held().noneMatch(message -> message.settler == source.settler)) {
        sources.remove(key);
        keys.remove();
      }
    }
    for (LeaseSubscription each : List.copyOf(subscriptions)) {
      if (!each.memberId.equals(current) && sourcesOf(each).findAny().isEmpty()) {
        subscriptions.remove(each);
        each.close(false);
      }
    }
  }

  private static boolean isDrained(Source source) {
    return source.added == null && source.settler.isIdle();
  }

  /** Everything of closing but leaving the group. */
  void drain(Deadline deadline, boolean waitForApplication) {
    synchronized (inbox) {
      change(() -> closing = true);
      sources.values().forEach(source -> source.settler.closing = true);
      inbox.end(QueueConsumer.closedError());
      if (waitForApplication) {
        deadline.awaitUninterruptibly(
            inbox, () -> sources.isEmpty() || !inbox.isWithAnotherThread());
      }
      deadline
          .atLeast(Membership.GRACE)
          .awaitUninterruptibly(
              inbox, () -> sources.values().stream().allMatch(QueueMember::isDrained));
      sources.values().forEach(source -> source.settler.close());
      // Another thread may have finished closing during the wait.
      if (waitForApplication && !sources.isEmpty()) {
        inbox.interruptLateJobs();
      }
      sources.clear();
      unwanted.clear();
      // The broker releases the jobs that are still running or in transit.
      boolean release = !inbox.hasAbandonedJobs();
      for (LeaseSubscription each : subscriptions) {
        unsubscribed = CompletableFuture.allOf(unsubscribed, each.close(release));
      }
      subscriptions.clear();
      loop.close();
      inbox.notifyAll();
    }
    unsubscribed
        .handle((done, failure) -> true)
        .completeOnTimeout(false, Membership.GRACE.toMillis(), TimeUnit.MILLISECONDS)
        .join();
  }
}
