package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Topic;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.OffsetRange;
import io.pulsemq.protocol.Truncation;
import io.pulsemq.wire.Malformed;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.SequencedSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Reads partitions ahead, within a bound: "Reading" in docs/protocol/behaviour.md. Its monitor
 * guards it, its transport and the consumer that owns it.
 */
final class Fetcher {
  private static final Logger LOG = ClientLogger.of(Fetcher.class);
  private static final int CHECKSUM_RETRIES = 3;

  /** How long handlers run on one partition before the others get their turns. */
  private static final long TURN_NANOS_MAX = TimeUnit.SECONDS.toNanos(1);

  final ReadBuilder.ReadSettings settings;
  final Loop loop = new Loop("consumer", this);
  private final Cluster cluster;
  private final Transport transport;
  private final Map<Partition, Cursor> cursors = new LinkedHashMap<>();

  /** Those with records or a notice, in the order of their turns. */
  private final SequencedSet<Cursor> ready = new LinkedHashSet<>();

  private final ReadBuffer buffer;
  private Consumer<Cursor> gapListener = cursor -> {};

  Fetcher(Cluster cluster, ReadBuilder.ReadSettings settings) {
    buffer = new ReadBuffer(cursor -> gapListener.accept(cursor));
    this.cluster = cluster;
    this.settings = settings;
    transport = settings.push() ? new PushTransport(this, null) : new PullTransport(this);
  }

  /** The listener learns that a cursor has no records from {@code given} to {@code position}. */
  void onGap(Consumer<Cursor> listener) {
    gapListener = listener;
  }

  Set<Partition> partitions() {
    return cursors.keySet();
  }

  long room() {
    return settings.bufferBytes() - buffer.cost();
  }

  boolean isEmpty() {
    return buffer.cost() == 0;
  }

  synchronized void add(Cursor cursor) {
    remove(cursor.partition);
    cursors.put(cursor.partition, cursor);
    connect(cursor);
  }

  synchronized void remove(Partition partition) {
    Cursor cursor = cursors.remove(partition);
    if (cursor != null) {
      cursor.obsolete = true;
      ready.remove(cursor);
      buffer.discard(cursor);
      transport.stop(cursor);
      loop.execute(transport::refill);
    }
  }

  synchronized Cursor cursor(Partition partition) {
    Cursor cursor = cursors.get(partition);
    if (cursor == null) {
      throw new IllegalStateException(partition + " is not assigned to this consumer");
    }
    return cursor;
  }

  /** Turns a position that moves with time into an offset. It blocks: not under the monitor. */
  Position pin(Partition partition, Position position) {
    if (position instanceof Position.Offset || position == Position.EARLIEST) {
      return position;
    }
    Deadline deadline = Deadline.after(cluster.settings().requestTimeout());
    return Position.offset(
        cluster.retry(partition, deadline, () -> cluster.offset(partition, position)));
  }

  synchronized void seek(Partition partition, Position position) {
    restart(cursor(partition), position, Place.UNKNOWN);
  }

  synchronized void pause(Partition partition, boolean paused) {
    Cursor cursor = cursor(partition);
    cursor.paused = paused;
    if (paused) {
      buffer.pause(cursor);
    } else {
      ready.add(cursor);
      if (cursor.parked) {
        cursor.parked = false;
        connect(cursor);
      }
    }
    notifyAll();
  }

  /** Buffers records again, and returns true, if they are the last ones taken from a partition. */
  boolean putBack(List<ConsumerRecord> records) {
    ConsumerRecord last = records.getLast();
    Cursor cursor = cursors.get(last.partition());
    if (cursor == null || cursor.start != null || !cursor.given.equals(Place.after(last))) {
      return false;
    }
    buffer.putBack(cursor, records);
    ready.add(cursor);
    notifyAll();
    return true;
  }

  private Cursor restart(Cursor old, @Nullable Position start, Place place) {
    var cursor = new Cursor(old.partition, old.topicId, start, place);
    cursor.paused = old.paused;
    cursor.highWatermark = old.highWatermark;
    cursor.batchBytes = old.batchBytes;
    if (old.notice == null) { // Otherwise, the error still has to be reported.
      cursor.resume = old.resume;
    }
    add(cursor);
    return cursor;
  }

  /** Returns -1 if the position or the end of a partition is unknown. */
  synchronized long lag() {
    long lag = 0;
    boolean known = true;
    for (Cursor cursor : cursors.values()) {
      if (cursor.highWatermark < 0 && (settings.push() || cursor.paused)) {
        lookUpEnd(cursor);
      }
      known &= cursor.highWatermark >= 0 && cursor.position.offset() >= 0;
      lag += Math.max(0, cursor.highWatermark - cursor.position.offset());
    }
    return known ? lag : -1;
  }

  /** Finds the end of a partition that may get no response, because it is idle or paused. */
  private void lookUpEnd(Cursor cursor) {
    if (!cursor.lookingUpEnd) {
      cursor.lookingUpEnd = true;
      loop.when(
          cluster.offset(cursor.partition, Position.LATEST),
          end -> cursor.highWatermark = Math.max(cursor.highWatermark, end),
          failure ->
              loop.after(
                  cluster.metadata().recover(cursor.partition, failure, cursor.backoff),
                  () -> cursor.lookingUpEnd = false));
    }
  }

  /** Ignores paused partitions, which don't retry and so never learn that a fault has ended. */
  synchronized Optional<MqException> temporaryFailure() {
    return cursors.values().stream()
        .filter(cursor -> !cursor.paused)
        .map(cursor -> cursor.resume.cause())
        .filter(Objects::nonNull)
        .findFirst();
  }

  /** Adds buffered records, up to a count, without waiting. A notice is thrown if it is first. */
  boolean take(List<ConsumerRecord> into, int max) {
    while (into.size() < max) {
      Cursor cursor = nextReady(Set.of());
      if (cursor == null) {
        break;
      } else if (!cursor.batches.isEmpty()) {
        takeBatch(cursor, into, max);
      } else if (into.isEmpty()) {
        throw takeNotice(cursor);
      } else {
        break;
      }
    }
    if (into.isEmpty()) {
      evictPaused();
    }
    return !into.isEmpty();
  }

  /** Works like {@link #take}, but adds the records of only one partition, which is not busy. */
  boolean takeOne(List<ConsumerRecord> into, int max, Set<Partition> busy) {
    while (into.isEmpty()) {
      Cursor cursor = nextReady(busy);
      if (cursor == null) {
        evictPaused();
        return false;
      }
      if (cursor.batches.isEmpty()) {
        throw takeNotice(cursor);
      }
      takeBatches(cursor, into, max);
    }
    return true;
  }

  /**
   * Fills a list from one partition. A partition that stops within a later batch keeps its turn, or
   * else frees the decoded records, so that the waiting partitions don't keep one batch each.
   */
  private void takeBatches(Cursor cursor, List<ConsumerRecord> into, int max) {
    long bytesBefore = cursor.bytes;
    do {
      takeBatch(cursor, into, max);
    } while (!cursor.batches.isEmpty() && into.size() < max);
    if (cursor.bytes == bytesBefore) {
      return;
    }
    cursor.turnBytes += bytesBefore - cursor.bytes;
    if (cursor.decoded != null && cursor.turnBytes < settings.fetchBytes()) {
      ready.addFirst(cursor);
    } else {
      cursor.turnBytes = 0;
      buffer.stopDecoding(cursor);
    }
  }

  /** Counts a handler call toward its partition's turn, and ends a turn that has used its time. */
  synchronized void addHandlerTime(Partition partition, long nanos) {
    Cursor cursor = cursors.get(partition);
    if (cursor != null) {
      cursor.handledNanos += nanos;
      if (cursor.handledNanos >= TURN_NANOS_MAX) {
        endTurn(partition);
      }
    }
  }

  /** Lets all other ready partitions go first, even if this one's batch is unfinished. */
  synchronized void endTurn(Partition partition) {
    Cursor cursor = cursors.get(partition);
    if (cursor != null) {
      cursor.handledNanos = 0;
      cursor.turnBytes = 0;
      buffer.stopDecoding(cursor);
      ready.remove(cursor);
      ready.add(cursor);
    }
  }

  private @Nullable Cursor nextReady(Set<Partition> busy) {
    for (var each = ready.iterator(); each.hasNext(); ) {
      Cursor cursor = each.next();
      if (cursor.paused || cursor.batches.isEmpty() && cursor.notice == null) {
        each.remove();
      } else if (!busy.contains(cursor.partition)) {
        return cursor;
      }
    }
    return null;
  }

  private void takeBatch(Cursor cursor, List<ConsumerRecord> into, int max) {
    try {
      if (buffer.take(cursor, into, max)) {
        ready.remove(cursor);
        ready.add(cursor);
        transport.consumed(cursor);
      }
    } catch (Malformed e) {
      Place next = Place.at(cursor.batches.getFirst().end().offset());
      buffer.discard(cursor);
      var failure = new MqException(Code.CORRUPT_RECORD, e.getMessage());
      tell(cursor, failure, settings.skipDamaged() ? next : null);
      transport.refill();
    }
  }

  private PartitionException takeNotice(Cursor cursor) {
    PartitionException notice = Objects.requireNonNull(cursor.notice);
    cursor.notice = null;
    if (!notice.stopped()) {
      restart(cursor, null, cursor.afterNotice);
    } else if (notice.temporary()) {
      resumeLater(cursor, notice);
    } else {
      cursor.stopped = true;
    }
    return notice;
  }

  /** Discards paused partitions' records while they keep an empty poll from getting any others. */
  private void evictPaused() {
    if (isEmpty() || !transport.lacksRoom()) {
      return;
    }
    for (Cursor cursor : List.copyOf(cursors.values())) {
      if (cursor.paused && !cursor.batches.isEmpty() && transport.lacksRoom()) {
        Position start = cursor.start == Position.EARLIEST ? Position.EARLIEST : null;
        restart(cursor, start, cursor.position).given = cursor.given;
        transport.refill();
      }
    }
  }

  private static boolean isReading(Cursor cursor) {
    return !cursor.obsolete && !cursor.stopped && cursor.notice == null;
  }

  private <T> void when(Cursor cursor, CompletableFuture<T> future, Consumer<T> then) {
    loop.when(
        future,
        value -> {
          if (isReading(cursor)) {
            then.accept(value);
          }
        },
        failure -> {
          if (failure.code() == Code.OFFSET_OUT_OF_RANGE) {
            // A lookup says nothing about the position, and a reset would repeat it at once.
            retryOrStop(cursor, failure, true);
          } else {
            failed(cursor, failure);
          }
        });
  }

  /** Finds the leader, and starts the transport after the last batch received. */
  private void connect(Cursor cursor) {
    if (!isReading(cursor)) {
      return;
    }
    if (cursor.paused) {
      cursor.parked = true;
      return;
    }
    if (cursor.received.offset() < 0) {
      when(
          cursor,
          cluster.offset(cursor.partition, Objects.requireNonNull(cursor.start)),
          offset -> {
            cursor.given = Place.at(offset);
            cursor.received = cursor.given;
            cursor.position = cursor.given;
            connect(cursor);
          });
      return;
    }
    when(
        cursor,
        cluster.leader(cursor.partition, Lane.CONSUME),
        route -> {
          if (cursor.topicId.equals(Topic.NO_ID)) {
            cursor.topicId = route.topicId();
          }
          transport.start(cursor, route.connection());
        });
  }

  /** Takes batches from the transport; false if it is to deliver no more for the cursor. */
  boolean received(Cursor cursor, ByteBuffer data, long highWatermark) {
    if (!isReading(cursor)) {
      return false;
    }
    try {
      if (data.hasRemaining()) {
        buffer.add(cursor, data);
        cursor.checksumFailures = 0;
        cursor.backoff.reset();
        cursor.resume.reset();
        ready.add(cursor);
      }
    } catch (Malformed e) {
      if (cursor.checksumFailures++ < CHECKSUM_RETRIES) {
        connect(cursor);
      } else {
        tell(cursor, new MqException(Code.CORRUPT_BATCH, e.getMessage()), null);
      }
      return false;
    }
    cursor.highWatermark = highWatermark;
    return true;
  }

  void failed(Cursor cursor, MqException failure) {
    if (!isReading(cursor)) {
      return;
    }
    Failure details = failure.details();
    switch (failure.code()) {
      case UNKNOWN_TOPIC, INVALID_PARTITION -> lookUp(cursor, failure);
      case OFFSET_OUT_OF_RANGE -> reset(cursor, failure);
      case LOG_TRUNCATED -> goBack(cursor, failure, details.truncation());
      case CORRUPT_RECORD ->
          tell(
              cursor,
              failure,
              settings.skipDamaged() && details.damage() != null
                  ? Place.at(details.damage().nextOffset())
                  : null);
      default -> retryOrStop(cursor, failure, cluster.shouldRetry(failure));
    }
  }

  void retryOrStop(Cursor cursor, MqException failure, boolean retry) {
    if (!isReading(cursor)) {
      return;
    }
    if (!retry) {
      stop(cursor, failure);
      return;
    }
    if (failure.kind() == Kind.CONNECTION) {
      cursor.backoff.warn("the read from " + cursor.partition, failure);
    }
    cluster.warnOfStorageError(cursor.partition, failure);
    loop.after(
        cluster.metadata().recover(cursor.partition, failure, cursor.backoff),
        () -> connect(cursor));
  }

  private void stop(Cursor cursor, MqException failure) {
    if (!failure.temporary() || cursor.resume.warn("the read from " + cursor.partition, failure)) {
      tell(cursor, failure, null);
    } else {
      resumeLater(cursor, failure);
    }
  }

  private void resumeLater(Cursor cursor, MqException failure) {
    loop.after(cursor.resume.next(failure), () -> connect(cursor));
  }

  private void lookUp(Cursor cursor, MqException failure) {
    loop.when(
        cluster.metadata().refresh(cursor.partition.topic()),
        topic ->
            retryOrStop(
                cursor,
                failure,
                cursor.partition.number() < topic.size()
                    && (topic.id().equals(cursor.topicId) || cursor.topicId.equals(Topic.NO_ID))),
        unanswered -> retryOrStop(cursor, unanswered, cluster.shouldRetry(unanswered)));
  }

  private void reset(Cursor cursor, MqException failure) {
    if (cursor.start == Position.EARLIEST) {
      OffsetRange held = failure.details().offsets();
      retryAt(cursor, failure, held == null ? Place.UNKNOWN : Place.at(held.earliest()));
    } else if (settings.reset() == null) {
      tell(cursor, failure, null);
    } else {
      when(
          cursor,
          cluster.offset(cursor.partition, settings.reset()),
          offset -> tell(cursor, failure, Place.at(offset)));
    }
  }

  private void goBack(Cursor cursor, MqException failure, @Nullable Truncation end) {
    // The new log may have records where the old one had a gap.
    cursor.position = cursor.given;
    gapListener.accept(cursor);
    if (end != null && cursor.given.offset() <= end.endOffset()) {
      retryAt(cursor, failure, Place.at(cursor.given.offset()));
    } else {
      buffer.discard(cursor);
      tell(cursor, failure, end == null ? null : Place.at(end.endOffset()));
    }
  }

  /** Continues at another position after an error that the application need not know about. */
  private void retryAt(Cursor cursor, MqException failure, Place place) {
    buffer.discard(cursor);
    cursor.given = place;
    cursor.position = place;
    cursor.received = place;
    transport.refill();
    retryOrStop(cursor, failure, true);
  }

  /** Tells the application, and then goes on at a place, or stops if there is none. */
  private void tell(Cursor cursor, MqException failure, @Nullable Place next) {
    if (!cursor.obsolete) {
      cursor.notice = new PartitionException(cursor.partition, failure, next == null);
      if (next == null && !failure.temporary() && failure.kind() != Kind.CLOSED) {
        LOG.log(Level.WARNING, cursor.notice.getMessage());
      }
      cursor.afterNotice = Objects.requireNonNullElse(next, Place.UNKNOWN);
      transport.stop(cursor);
      ready.add(cursor);
    }
  }

  synchronized void close() {
    transport.close();
    List.copyOf(cursors.keySet()).forEach(this::remove);
    loop.close();
    notifyAll();
  }
}
