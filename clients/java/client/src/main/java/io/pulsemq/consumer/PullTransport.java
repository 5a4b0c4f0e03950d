package io.pulsemq.consumer;

import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.protocol.FetchRequest;
import java.util.LinkedHashMap;
import java.util.Map;

/** Reads with FETCH: one long poll for each partition, in turns if there are too many. */
final class PullTransport implements Transport {
  private static final int FETCHES_MAX = 64;
  private static final int WAIT_MILLIS = 500;
  private static final int WAIT_MILLIS_IN_TURNS = 50;

  private final Fetcher fetcher;

  /** Those without a fetch, the longest waiting first. */
  private final Map<Cursor, Connection> idle = new LinkedHashMap<>();

  private int fetches;
  private long askedBytes;

  PullTransport(Fetcher fetcher) {
    this.fetcher = fetcher;
  }

  @Override
  public void start(Cursor cursor, Connection leader) {
    idle.put(cursor, leader);
    refill();
  }

  @Override
  public void stop(Cursor cursor) {
    idle.remove(cursor);
  }

  @Override
  public void refill() {
    // Half of the buffer is for what is asked for, so that quiet partitions cannot take it all.
    int sharers = Math.max(1, Math.min(FETCHES_MAX, fetcher.partitions().size()));
    long size =
        Math.max(
            1,
            Math.min(fetcher.settings.fetchBytes(), fetcher.settings.bufferBytes() / 2 / sharers));
    var turns = idle.entrySet().iterator();
    while (turns.hasNext() && fetches < FETCHES_MAX && askedBytes + size <= fetcher.room()) {
      var turn = turns.next();
      if (turn.getKey().bytes <= 2 * size) {
        fetch(turn.getKey(), turn.getValue(), size);
        turns.remove();
      }
    }
  }

  private void fetch(Cursor cursor, Connection leader, long size) {
    int wait = fetcher.partitions().size() > FETCHES_MAX ? WAIT_MILLIS_IN_TURNS : WAIT_MILLIS;
    var request =
        new FetchRequest(
            cursor.topicId,
            cursor.partition.number(),
            Cluster.NO_EPOCH,
            cursor.received.offset(),
            cursor.received.epoch(),
            1,
            wait,
            size,
            0);
    fetches++;
    askedBytes += size;
    fetcher.loop.when(
        leader.fetch(request),
        chunks -> {
          if (chunks.stream()
              .allMatch(
                  chunk -> fetcher.received(cursor, chunk.batches(), chunk.highWatermark()))) {
            idle.put(cursor, leader);
          }
          ended(size);
        },
        failure -> {
          fetcher.failed(cursor, failure);
          ended(size);
        });
  }

  private void ended(long size) {
    fetches--;
    askedBytes -= size;
    refill();
  }

  @Override
  public void close() {
    idle.clear();
  }
}
