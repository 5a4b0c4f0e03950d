package io.pulsemq.consumer;

import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.protocol.FetchRequest;
import io.pulsemq.protocol.FetchResponse;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Fetches each partition's backlog in turn. A partition that has caught up waits in a subscription.
 */
final class PullTransport implements Transport, PushTransport.Gate {
  private static final int FETCHES_MAX = 64;

  /** A topic's default batch limit. It is assumed until a partition has returned a batch. */
  private static final int UNKNOWN_BATCH_BYTES = 1 << 20;

  private final Fetcher fetcher;
  private final PushTransport caughtUp;

  /** Those without a fetch, the longest waiting first. */
  private final Map<Cursor, Connection> idle = new LinkedHashMap<>();

  /** The partitions that get no turn until the application has taken one of their batches. */
  private final Map<Cursor, Connection> full = new HashMap<>();

  private int fetches;
  private long askedBytes;

  PullTransport(Fetcher fetcher) {
    this.fetcher = fetcher;
    caughtUp = new PushTransport(fetcher, this);
  }

  @Override
  public void start(Cursor cursor, Connection leader) {
    idle.put(cursor, leader);
    refill();
  }

  @Override
  public void stop(Cursor cursor) {
    idle.remove(cursor);
    full.remove(cursor);
    caughtUp.stop(cursor);
  }

  @Override
  public void consumed(Cursor cursor) {
    Connection leader = isFull(cursor) ? null : full.remove(cursor);
    if (leader != null) {
      idle.put(cursor, leader);
    }
    refill();
  }

  @Override
  public boolean keepsUp(Cursor cursor, int bytes) {
    // Pushes must not take the room that a partition with a backlog is waiting for.
    long reserved = askedBytes + (idle.isEmpty() ? 0 : reserve(idle.keySet().iterator().next()));
    return cursor.bytes < fetcher.settings.fetchBytes()
        && (reserved + bytes <= fetcher.room() || fetcher.isEmpty());
  }

  @Override
  public void fellBehind(Cursor cursor, Connection leader) {
    start(cursor, leader);
  }

  @Override
  public void refill() {
    caughtUp.refill();
    for (var turns = idle.entrySet().iterator(); turns.hasNext(); turns.remove()) {
      var turn = turns.next();
      Cursor cursor = turn.getKey();
      if (cursor.paused) {
        cursor.parked = true;
      } else if (isFull(cursor)) {
        full.put(cursor, turn.getValue());
      } else if (fetches < FETCHES_MAX && fits(reserve(cursor))) {
        fetch(cursor, turn.getValue());
      } else {
        return;
      }
    }
  }

  @Override
  public boolean lacksRoom() {
    refill();
    return fetches == 0 && !idle.isEmpty() || caughtUp.lacksRoom();
  }

  private boolean isFull(Cursor cursor) {
    return cursor.bytes >= Math.min(fetcher.settings.fetchBytes(), 2 * fetchSize());
  }

  /** Small batches take about twice their size in memory, so requests get half of the buffer. */
  private boolean fits(long reserve) {
    return askedBytes + reserve <= Math.min(fetcher.room(), halfBuffer());
  }

  private long halfBuffer() {
    return Math.max(1, fetcher.settings.bufferBytes() / 2);
  }

  /** A response has at least one batch, however few bytes were requested. */
  private long reserve(Cursor cursor) {
    long batch = cursor.batchBytes == 0 ? UNKNOWN_BATCH_BYTES : cursor.batchBytes;
    return Math.min(halfBuffer(), Math.max(fetchSize(), batch));
  }

  /** Fetches reserve at most half of the buffer, so idle partitions cannot take it all. */
  private long fetchSize() {
    int sharers = Math.max(1, Math.min(FETCHES_MAX, fetcher.partitions().size()));
    return Math.max(
        1, Math.min(fetcher.settings.fetchBytes(), fetcher.settings.bufferBytes() / 2 / sharers));
  }

  private void fetch(Cursor cursor, Connection leader) {
    long reserve = reserve(cursor);
    long size = Math.min(fetcher.settings.fetchBytes(), Math.max(fetchSize(), cursor.batchBytes));
    var request =
        new FetchRequest(
            cursor.topicId,
            cursor.partition.number(),
            Cluster.NO_EPOCH,
            cursor.received.offset(),
            cursor.received.epoch(),
            1,
            0,
            size,
            0);
    fetches++;
    askedBytes += reserve;
    fetcher.loop.when(
        leader.fetch(request),
        chunks -> {
          fetched(cursor, leader, chunks);
          ended(reserve);
        },
        failure -> {
          fetcher.failed(cursor, failure);
          ended(reserve);
        });
  }

  private void fetched(Cursor cursor, Connection leader, List<FetchResponse> chunks) {
    boolean empty = true;
    for (FetchResponse chunk : chunks) {
      empty &= !chunk.batches().hasRemaining();
      if (!fetcher.received(cursor, chunk.batches(), chunk.highWatermark())) {
        return;
      }
    }
    if (empty || cursor.received.offset() >= cursor.highWatermark) {
      caughtUp.start(cursor, leader);
    } else {
      cursor.backoff.reset();
      cursor.resume.reset();
      idle.put(cursor, leader);
    }
  }

  private void ended(long size) {
    fetches--;
    askedBytes -= size;
    refill();
  }

  @Override
  public void close() {
    idle.clear();
    full.clear();
    caughtUp.close();
  }
}
