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
 * Fetches each partition's backlog in turn. A partition that has caught up waits in a subscription,
 * or in a long poll if its broker allows too few subscriptions.
 */
final class PullTransport implements Transport, PushTransport.Gate {
  private static final int FETCHES_MAX = 64;
  private static final int WAIT_MILLIS = 500;
  private static final int WAIT_MILLIS_IN_TURNS = 50;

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
    Connection leader = full.remove(cursor);
    if (leader != null) {
      idle.put(cursor, leader);
    }
    refill();
  }

  @Override
  public boolean accepts(Cursor cursor, int bytes) {
    // Pushes must not take the room that a partition with a backlog is waiting for.
    long reserved = askedBytes + (idle.isEmpty() ? 0 : fetchSize());
    return cursor.bytes < fetcher.settings.fetchBytes()
        && (reserved + bytes <= fetcher.room() || fetcher.isEmpty());
  }

  @Override
  public void fellBehind(Cursor cursor, Connection leader) {
    (cursor.bytes > 0 ? full : idle).put(cursor, leader);
    refill();
  }

  @Override
  public void refill() {
    long size = fetchSize();
    var turns = idle.entrySet().iterator();
    while (turns.hasNext() && fetches < FETCHES_MAX && askedBytes + size <= fetcher.room()) {
      var turn = turns.next();
      if (turn.getKey().bytes <= 2 * size) {
        fetch(turn.getKey(), turn.getValue(), size);
      } else {
        full.put(turn.getKey(), turn.getValue());
      }
      turns.remove();
    }
  }

  /** Fetches reserve at most half of the buffer, so idle partitions cannot take it all. */
  private long fetchSize() {
    int sharers = Math.max(1, Math.min(FETCHES_MAX, fetcher.partitions().size()));
    return Math.max(
        1, Math.min(fetcher.settings.fetchBytes(), fetcher.settings.bufferBytes() / 2 / sharers));
  }

  private void fetch(Cursor cursor, Connection leader, long size) {
    boolean subscribes = leader.hello().features().contains("many-subscriptions");
    int wait = fetcher.partitions().size() > FETCHES_MAX ? WAIT_MILLIS_IN_TURNS : WAIT_MILLIS;
    var request =
        new FetchRequest(
            cursor.topicId,
            cursor.partition.number(),
            Cluster.NO_EPOCH,
            cursor.received.offset(),
            cursor.received.epoch(),
            1,
            subscribes ? 0 : wait,
            size,
            0);
    fetches++;
    askedBytes += size;
    fetcher.loop.when(
        leader.fetch(request),
        chunks -> {
          fetched(cursor, leader, chunks, subscribes);
          ended(size);
        },
        failure -> {
          fetcher.failed(cursor, failure);
          ended(size);
        });
  }

  private void fetched(
      Cursor cursor, Connection leader, List<FetchResponse> chunks, boolean subscribes) {
    boolean empty = true;
    for (FetchResponse chunk : chunks) {
      empty &= !chunk.batches().hasRemaining();
      if (!fetcher.received(cursor, chunk.batches(), chunk.highWatermark())) {
        return;
      }
    }
    if (subscribes && (empty || cursor.received.offset() >= cursor.highWatermark)) {
      caughtUp.start(cursor, leader);
    } else {
      cursor.backoff.reset();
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
