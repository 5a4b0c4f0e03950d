package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.PollingIterator;
import io.pulsemq.internal.RejectedPassword;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.Topic;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A consumer that reads the partitions you assign to it and does not commit offsets. It is
 * thread-safe.
 */
public class PartitionConsumer implements Iterable<ConsumerRecord>, AutoCloseable {
  private final Cluster cluster;
  private final Fetcher fetcher;
  private volatile boolean closed;

  /** The error with which a wrong password has ended the consumer. */
  private volatile @Nullable MqException rejected;

  private PartitionConsumer(Cluster cluster, ReadBuilder.ReadSettings settings) {
    this.cluster = cluster;
    fetcher = new Fetcher(cluster, settings);
    cluster.register(this, deadline -> close());
  }

  /**
   * Adds partitions to the assignment. {@code LATEST} and timestamps are resolved to offsets before
   * this method returns.
   */
  public void assign(Collection<Partition> partitions, Position from) {
    checkOpen();
    checkNotRejected();
    for (Partition partition : partitions) {
      fetcher.add(new Cursor(partition, Topic.NO_ID, fetcher.pin(partition, from), Place.UNKNOWN));
    }
  }

  /** Removes a partition from the assignment. */
  public void unassign(Partition partition) {
    fetcher.remove(partition);
  }

  /** Moves the read position of a partition and discards its prefetched messages. */
  public void seek(Partition partition, Position position) {
    checkNotRejected();
    fetcher.seek(partition, fetcher.pin(partition, position));
  }

  /** Stops returning messages from a partition until it is resumed. */
  public void pause(Partition partition) {
    fetcher.pause(partition, true);
  }

  /** Resumes reading a paused partition. */
  public void resume(Partition partition) {
    fetcher.pause(partition, false);
  }

  /**
   * Returns the number of messages not yet polled, as of the brokers' latest responses. It is -1
   * until every partition has responded.
   */
  public long lag() {
    return fetcher.lag();
  }

  /**
   * Waits for at least one message and returns up to {@code max}. The list is empty if the timeout
   * expires.
   *
   * @throws PartitionException if one partition failed; the others are still being read
   * @throws MqException if the password is permanently wrong; the consumer has ended, and every
   *     later poll, assign or seek also throws
   */
  public List<ConsumerRecord> poll(int max, Duration timeout) {
    Require.positive("max", max);
    List<ConsumerRecord> records = new ArrayList<>();
    Deadline.after(timeout)
        .await(
            fetcher,
            () -> {
              checkOpen();
              return take(records, max);
            });
    records.forEach(record -> cluster.settings().interceptor().onReceive(record, null));
    return records;
  }

  private boolean take(List<ConsumerRecord> records, int max) {
    checkNotRejected();
    try {
      return fetcher.take(records, max);
    } catch (PartitionException e) {
      if (RejectedPassword.isPermanent(e)) {
        rejected = new MqException("the consumer has stopped", e);
        throw rejected;
      }
      throw e;
    }
  }

  /** Returns an iterator that waits for each message until the consumer is closed. */
  @Override
  public Iterator<ConsumerRecord> iterator() {
    return new PollingIterator<>(this::poll);
  }

  /** Closes the consumer immediately. A waiting poll fails with {@code CLOSED}. */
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

  private void checkNotRejected() {
    MqException failure = rejected;
    if (failure != null) {
      throw failure;
    }
  }

  /** A builder for {@link PartitionConsumer}. */
  public static final class Builder extends ReadBuilder<Builder> {
    private final Cluster cluster;

    /**
     * Creates a builder for internal use. Applications call {@link
     * io.pulsemq.MqClient#newConsumer}.
     */
    public Builder(Cluster cluster) {
      super(null);
      this.cluster = cluster;
    }

    @Override
    Builder self() {
      return this;
    }

    /** Creates a consumer with no assigned partitions. */
    public PartitionConsumer build() {
      return new PartitionConsumer(cluster, readSettings());
    }
  }
}
