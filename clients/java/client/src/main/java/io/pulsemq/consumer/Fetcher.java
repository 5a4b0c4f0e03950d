package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Topic;
import io.pulsemq.internal.batch.RecordBatch;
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
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Reads partitions ahead, within a bound: "Reading" in docs/protocol/behaviour.md. Its monitor
 * guards it, its transport and the consumer that owns it.
 */
final class Fetcher {
  private static final Logger LOG = System.getLogger(Fetcher.class.getName());
  private static final int CHECKSUM_RETRIES = 3;

  final ReadBuilder.ReadSettings settings;
  final Loop loop = new Loop("consumer", this);
  private final Cluster cluster;
  private final Transport transport;
  private final Map<Partition, Cursor> cursors = new LinkedHashMap<>();

  /** Those with records or a notice, in the order of their turns. */
  private final Set<Cursor> ready = new LinkedHashSet<>();

  private long bytes;

  Fetcher(Cluster cluster, ReadBuilder.ReadSettings settings) {
    this.cluster = cluster;
    this.settings = settings;
    transport = settings.push() ? new PushTransport(this, null) : new PullTransport(this);
  }

  Set<Partition> partitions() {
    return cursors.keySet();
  }

  long room() {
    return settings.bufferBytes() - bytes;
  }

  boolean isEmpty() {
    return bytes == 0;
  }

  synchronized void add(Cursor cursor) {
    remove(cursor.partition);
    cursors.put(cursor.partition, cursor);
    if (cursor.notice != null) {
      ready.add(cursor);
    } else {
      connect(cursor);
    }
  }

  synchronized void remove(Partition partition) {
    Cursor cursor = cursors.remove(partition);
    if (cursor != null) {
      cursor.obsolete = true;
      ready.remove(cursor);
      bytes -= cursor.bytes;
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

  /** A paused partition gives its share of the buffer back. */
  synchronized void pause(Partition partition, boolean paused) {
    Cursor cursor = cursor(partition);
    if (cursor.paused != paused) {
      cursor.paused = paused;
      if (!cursor.stopped) {
        restart(cursor, cursor.start, cursor.given);
      }
    }
  }

  private void restart(Cursor old, @Nullable Position start, Place place) {
    var cursor = new Cursor(old.partition, old.topicId, start, place);
    cursor.paused = old.paused;
    cursor.highWatermark = old.highWatermark;
    add(cursor);
  }

  synchronized long lag() {
    return cursors.values().stream()
        .filter(cursor -> cursor.given.offset() >= 0)
        .mapToLong(cursor -> Math.max(0, cursor.highWatermark - cursor.given.offset()))
        .sum();
  }

  /** Adds what is there, up to a count, without waiting. A notice is thrown when it comes first. */
  boolean take(List<ConsumerRecord> into, int max) {
    while (into.size() < max && !ready.isEmpty()) {
      Cursor cursor = ready.iterator().next();
      if (!cursor.decoded.isEmpty()) {
        while (into.size() < max && !cursor.decoded.isEmpty()) {
          into.add(cursor.decoded.remove());
        }
        cursor.given = Place.after(into.get(into.size() - 1));
        cursor.start = null;
        if (cursor.decoded.isEmpty()) {
          ready.remove(cursor);
          ready.add(cursor);
        }
      } else if (!cursor.batches.isEmpty()) {
        decode(cursor);
      } else if (cursor.notice == null) {
        ready.remove(cursor);
      } else if (into.isEmpty()) {
        ready.remove(cursor);
        cursor.stopped = cursor.notice.stopped();
        if (!cursor.stopped) {
          restart(cursor, null, cursor.afterNotice);
        }
        throw cursor.notice;
      } else {
        break;
      }
    }
    return !into.isEmpty();
  }

  private void decode(Cursor cursor) {
    RecordBatch batch = cursor.batches.remove();
    cursor.bytes -= batch.size();
    bytes -= batch.size();
    try {
      cursor.decoded.addAll(batch.records(cursor.partition, cursor.given.offset()));
    } catch (Malformed e) {
      dropReadAhead(cursor);
      tell(
          cursor,
          new MqException(Code.CORRUPT_RECORD, e.getMessage()),
          settings.skipDamaged() ? Place.at(batch.nextOffset()) : null);
    }
    transport.consumed(cursor);
  }

  private void dropReadAhead(Cursor cursor) {
    bytes -= cursor.bytes;
    cursor.bytes = 0;
    cursor.batches.clear();
    cursor.decoded.clear();
  }

  private static boolean isReading(Cursor cursor) {
    return !cursor.obsolete && !cursor.paused && cursor.notice == null;
  }

  private <T> void when(Cursor cursor, CompletableFuture<T> future, Consumer<T> then) {
    loop.when(
        future,
        value -> {
          if (isReading(cursor)) {
            then.accept(value);
          }
        },
        failure -> failed(cursor, failure));
  }

  /** Finds the leader, and starts the transport after the last batch received. */
  private void connect(Cursor cursor) {
    if (!isReading(cursor)) {
      return;
    }
    if (cursor.received.offset() < 0) {
      when(
          cursor,
          cluster.offset(cursor.partition, Objects.requireNonNull(cursor.start)),
          offset -> {
            cursor.given = Place.at(offset);
            cursor.received = cursor.given;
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
      for (RecordBatch batch : RecordBatch.split(data)) {
        cursor.batches.add(batch);
        cursor.bytes += batch.size();
        bytes += batch.size();
        cursor.received = new Place(batch.nextOffset(), batch.leaderEpoch());
        cursor.checksumFailures = 0;
        cursor.backoff.reset();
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
    cursor.warned = false;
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
      default -> retryOrStop(cursor, failure, failure.retriable());
    }
  }

  void retryOrStop(Cursor cursor, MqException failure, boolean retry) {
    if (!retry) {
      tell(cursor, failure, null);
      return;
    }
    if (failure.kind() == Kind.CONNECTION && !cursor.warned) {
      cursor.warned = true;
      LOG.log(
          Level.WARNING, "{1}; retrying the read from {0}", cursor.partition, failure.getMessage());
    }
    cluster.warnOfStorageError(cursor.partition, failure);
    loop.after(
        cluster.metadata().recover(cursor.partition, failure, cursor.backoff),
        () -> connect(cursor));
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
        unanswered -> retryOrStop(cursor, unanswered, unanswered.retriable()));
  }

  private void reset(Cursor cursor, MqException failure) {
    if (cursor.start == Position.EARLIEST) {
      OffsetRange held = failure.details().offsets();
      restart(cursor, Position.EARLIEST, held == null ? Place.UNKNOWN : Place.at(held.earliest()));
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
    if (end != null && cursor.given.offset() <= end.endOffset()) {
      restart(cursor, null, Place.at(cursor.given.offset()));
    } else {
      dropReadAhead(cursor);
      tell(cursor, failure, end == null ? null : Place.at(end.endOffset()));
    }
  }

  /** Tells the application, and then goes on at a place, or stops if there is none. */
  private void tell(Cursor cursor, MqException failure, @Nullable Place next) {
    if (!cursor.obsolete) {
      cursor.notice = new PartitionException(cursor.partition, failure, next == null);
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
