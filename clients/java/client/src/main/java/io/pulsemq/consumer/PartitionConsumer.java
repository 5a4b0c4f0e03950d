package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.Topic;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;

/** Reads the partitions that it is given, and keeps no offsets. Thread-safe. */
public final class PartitionConsumer implements Iterable<ConsumerRecord>, AutoCloseable {
  private final Cluster cluster;
  private final Fetcher fetcher;
  private volatile boolean closed;

  private PartitionConsumer(Cluster cluster, ReadBuilder.ReadSettings settings) {
    this.cluster = cluster;
    fetcher = new Fetcher(cluster, settings);
    cluster.register(this, deadline -> close());
  }

  /** Reads these partitions too. LATEST and times are looked up before it returns. */
  public void assign(Collection<Partition> partitions, Position from) {
    checkOpen();
    for (Partition partition : partitions) {
      fetcher.add(new Cursor(partition, Topic.NO_ID, fetcher.pin(partition, from), Place.UNKNOWN));
    }
  }

  /** Reads a partition no more. */
  public void unassign(Partition partition) {
    fetcher.remove(partition);
  }

  /** Goes on elsewhere; nothing that was read ahead is returned. */
  public void seek(Partition partition, Position position) {
    fetcher.seek(partition, fetcher.pin(partition, position));
  }

  /** Returns nothing of a partition until it is resumed. */
  public void pause(Partition partition) {
    fetcher.pause(partition, true);
  }

  /** Goes on where the partition was paused. */
  public void resume(Partition partition) {
    fetcher.pause(partition, false);
  }

  /** The records that were not returned yet, as of the last answers of the brokers. */
  public long lag() {
    return fetcher.lag();
  }

  /**
   * Waits for at least one record and returns up to {@code max}; none when the time has run out.
   *
   * @throws PartitionException if something has happened to one partition; the others go on
   */
  public List<ConsumerRecord> poll(int max, Duration timeout) {
    Require.positive("max", max);
    List<ConsumerRecord> records = new ArrayList<>();
    Deadline.after(timeout)
        .await(
            fetcher,
            () -> {
              checkOpen();
              return fetcher.take(records, max);
            });
    records.forEach(record -> cluster.settings().interceptor().onReceive(record, null));
    return records;
  }

  /** Waits for one record after the other, until the consumer is closed. */
  @Override
  public Iterator<ConsumerRecord> iterator() {
    return new PollingIterator<>(this::poll);
  }

  /** Ends at once; a poll that waits throws CLOSED. */
  @Override
  public void close() {
    closed = true;
    fetcher.close();
    cluster.unregister(this);
  }

  private void checkOpen() {
    if (closed) {
      throw new MqException(Kind.CLOSED, "the consumer is closed");
    }
  }

  /** The settings of a consumer. */
  public static final class Builder extends ReadBuilder<Builder> {
    private final Cluster cluster;

    /** Applications call {@link io.pulsemq.MqClient#newConsumer}. */
    public Builder(Cluster cluster) {
      super(null);
      this.cluster = cluster;
    }

    @Override
    Builder self() {
      return this;
    }

    /** Makes a consumer without partitions. */
    public PartitionConsumer build() {
      return new PartitionConsumer(cluster, readSettings());
    }
  }
}
