package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CreditRequest;
import io.pulsemq.protocol.DeliverPush;
import io.pulsemq.protocol.PartitionError;
import io.pulsemq.protocol.SubscribePartition;
import io.pulsemq.protocol.SubscribeRequest;
import io.pulsemq.protocol.SubscribeResponse;
import io.pulsemq.protocol.TopicPartition;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * Reads with one subscription for each leader, whose credit follows the free buffer. A partition
 * that is paused or falls behind leaves its subscription. It keeps the pushes that were already in
 * transit, so that they are not downloaded twice.
 */
final class PushTransport implements Transport {
  /** Keeps a SUBSCRIBE request under 64 KiB. */
  private static final int CHANGES_MAX = 1024;

  private final Fetcher fetcher;
  private final @Nullable Gate gate;
  private final Map<Connection, Subscription> subscriptions = new HashMap<>();
  private int cookies;

  /** Decides which partitions stay subscribed. */
  interface Gate {
    boolean keepsUp(Cursor cursor, int bytes);

    /** Takes over a partition that has left its subscription. */
    void fellBehind(Cursor cursor, Connection leader);
  }

  PushTransport(Fetcher fetcher, @Nullable Gate gate) {
    this.fetcher = fetcher;
    this.gate = gate;
  }

  @Override
  public void start(Cursor cursor, Connection leader) {
    subscriptions.computeIfAbsent(leader, Subscription::new).add(cursor);
  }

  @Override
  public void stop(Cursor cursor) {
    subscriptions.values().forEach(subscription -> subscription.remove(cursor));
  }

  @Override
  public void refill() {
    subscriptions.values().forEach(Subscription::grant);
  }

  @Override
  public boolean lacksRoom() {
    return creditLimit() <= 0
        && subscriptions.values().stream()
            .filter(each -> each.credit <= 0)
            .flatMap(each -> each.cookieOf.keySet().stream())
            .anyMatch(cursor -> !cursor.paused);
  }

  /**
   * Returns half of the room, because small pushes take several times their size in memory. Fetches
   * can fill the buffer, so the partitions that have caught up may exceed it by a quarter.
   */
  private long creditLimit() {
    long buffer = fetcher.settings.bufferBytes();
    long half = Math.floorDiv(fetcher.room() - 1, 2) + 1;
    return gate == null ? half : Math.min(half + buffer / 8, Math.max(1, buffer / 2));
  }

  @Override
  public void close() {
    subscriptions.values().forEach(Subscription::close);
    subscriptions.clear();
  }

  private static Call<SubscribeResponse> call(SubscribeRequest request) {
    return new Call<>(Command.SUBSCRIBE, request::write, SubscribeResponse::read);
  }

  private static TopicPartition name(Cursor cursor) {
    return new TopicPartition(cursor.topicId, cursor.partition.number());
  }

  private final class Subscription {
    private final Connection connection;
    private final Map<Long, Cursor> byCookie = new HashMap<>();
    private final Map<Cursor, Long> cookieOf = new HashMap<>();

    /** The partitions that accept pushes only until the broker has confirmed their removal. */
    private final Map<TopicPartition, Cursor> leaving = new HashMap<>();

    /** The unsent changes: each partition's new cursor, or null to remove the partition. */
    private final Map<TopicPartition, @Nullable Cursor> changes = new LinkedHashMap<>();

    /** Whether a SUBSCRIBE is scheduled or in flight. */
    private boolean changing;

    private @Nullable CompletableFuture<SubscribeResponse> made;

    /** 0 until the broker has answered. */
    private long id;

    private long credit;

    Subscription(Connection connection) {
      this.connection = connection;
    }

    void add(Cursor cursor) {
      long cookie = Integer.toUnsignedLong(++cookies);
      byCookie.put(cookie, cursor);
      cookieOf.put(cursor, cookie);
      change(name(cursor), cursor);
    }

    void remove(Cursor cursor) {
      if (byCookie.remove(cookieOf.remove(cursor)) != null) {
        leaving.remove(name(cursor));
        change(name(cursor), null);
      }
    }

    private void change(TopicPartition partition, @Nullable Cursor cursor) {
      changes.put(partition, cursor);
      if (!changing) {
        changing = true;
        fetcher.loop.execute(this::sendChanges);
      }
    }

    private void sendChanges() {
      changing = !changes.isEmpty();
      if (!changing) {
        return;
      }
      List<TopicPartition> removed = changes.keySet().stream().limit(CHANGES_MAX).toList();
      Map<TopicPartition, SubscribePartition> added = new LinkedHashMap<>();
      List<Long> left = new ArrayList<>();
      for (TopicPartition partition : removed) {
        Cursor cursor = changes.remove(partition);
        if (cursor != null) {
          added.put(partition, addition(cursor));
        } else if (leaving.containsKey(partition)) {
          left.add(cookieOf.get(leaving.get(partition)));
        }
      }
      List<SubscribePartition> additions = List.copyOf(added.values());
      fetcher.loop.when(
          id == 0
              ? open(additions)
              : connection.call(call(new SubscribeRequest(id, additions, removed, 0, false))),
          response -> {
            left.stream().map(this::forget).filter(Objects::nonNull).forEach(this::handOver);
            changed(added, response);
          },
          id == 0 ? this::ended : failure -> rejected(additions, failure));
    }

    private CompletableFuture<SubscribeResponse> open(List<SubscribePartition> additions) {
      Executor receiver = gate == null ? fetcher.loop : fetcher.loop::run;
      credit = Math.max(0, creditOwed());
      made =
          connection.subscribe(
              call(new SubscribeRequest(0, additions, List.of(), credit, false)),
              DeliverPush::read,
              push -> receiver.execute(() -> delivered(push)),
              reason -> fetcher.loop.execute(() -> ended(reason)));
      return made;
    }

    private SubscribePartition addition(Cursor cursor) {
      return new SubscribePartition(
          cursor.topicId,
          cursor.partition.number(),
          Cluster.NO_EPOCH,
          cursor.received.offset(),
          cursor.received.epoch(),
          cookieOf.get(cursor));
    }

    private void changed(
        Map<TopicPartition, SubscribePartition> added, SubscribeResponse response) {
      id = response.subscription();
      grant();
      for (PartitionError item : response.errors()) {
        SubscribePartition failed = added.get(new TopicPartition(item.topicId(), item.partition()));
        if (failed != null) {
          fail(failed.cookie(), new MqException(item.error()));
        }
      }
      for (SubscribePartition each : added.values()) {
        Cursor cursor = byCookie.get(each.cookie());
        if (gate != null && cursor != null) {
          cursor.backoff.reset(); // Both its fetch and its SUBSCRIBE have succeeded.
        }
        if (cursor != null && (cursor.resume.cause() != null || cursor.backoff.cause() != null)) {
          fetcher.loop.after(Backoff.PUSH_ERROR_WINDOW, () -> confirmResumed(each.cookie()));
        }
      }
      sendChanges();
    }

    private void confirmResumed(long cookie) {
      Cursor cursor = byCookie.get(cookie);
      if (cursor != null) {
        cursor.backoff.reset();
        cursor.resume.reset();
      }
    }

    /** Replaces the subscription, because it still has the partitions that were to be removed. */
    private void rejected(Collection<SubscribePartition> added, MqException failure) {
      added.forEach(each -> fail(each.cookie(), failure));
      if (subscriptions.remove(connection, this)) {
        byCookie.values().forEach(cursor -> fetcher.retryOrStop(cursor, failure, true));
        close();
      }
    }

    /** Waits until the credit would double, so that there is not a CREDIT for each push. */
    void grant() {
      long more = creditOwed();
      if (id != 0 && more > Math.max(0, credit) && subscriptions.get(connection) == this) {
        credit += more;
        connection.credit(new CreditRequest(id, more));
      }
    }

    private long creditOwed() {
      return Math.floorDiv(creditLimit() - 1, Math.max(1, subscriptions.size())) + 1 - credit;
    }

    private void delivered(DeliverPush push) {
      credit -= push.batches().remaining();
      Cursor cursor = byCookie.get(push.cookie());
      if (push.error() != null) {
        fail(push.cookie(), new MqException(push.error()));
      } else if (cursor != null) {
        receive(cursor, push);
      }
      grant();
    }

    private void receive(Cursor cursor, DeliverPush push) {
      if (gate != null && fetcher.room() < -fetcher.settings.bufferBytes() / 2) {
        // This credit was granted before fetches filled the buffer.
        cursor.highWatermark = push.highWatermark();
        remove(cursor);
        handOver(cursor);
        return;
      }
      boolean stays =
          !cursor.paused && (gate == null || gate.keepsUp(cursor, push.batches().remaining()));
      if (!fetcher.received(cursor, push.batches(), push.highWatermark())) {
        remove(cursor);
      } else if (!stays && leaving.put(name(cursor), cursor) == null) {
        change(name(cursor), null);
      }
    }

    /** Continues with a partition that has left the subscription. */
    private void handOver(Cursor cursor) {
      if (cursor.paused) {
        cursor.parked = true;
      } else if (gate != null) {
        gate.fellBehind(cursor, connection);
      } else {
        add(cursor);
      }
    }

    private @Nullable Cursor forget(long cookie) {
      Cursor cursor = byCookie.remove(cookie);
      if (cursor != null) {
        cookieOf.remove(cursor);
        leaving.remove(name(cursor));
        changes.remove(name(cursor), cursor);
      }
      return cursor;
    }

    private void fail(long cookie, MqException failure) {
      Cursor cursor = forget(cookie);
      if (cursor != null) {
        if (gate != null && failure.code() == Code.TOO_MANY_SUBSCRIPTIONS) {
          fetcher.retryOrStop(cursor, failure, true);
        } else {
          fetcher.failed(cursor, failure);
        }
      }
    }

    private void ended(MqException failure) {
      subscriptions.remove(connection, this);
      List.copyOf(byCookie.keySet()).forEach(cookie -> fail(cookie, failure));
    }

    void close() {
      byCookie.clear();
      changes.clear();
      if (made != null) {
        made.thenAccept(response -> unsubscribe(response.subscription()));
      }
    }

    private void unsubscribe(long subscription) {
      connection.unsubscribe(subscription);
      connection.call(call(new SubscribeRequest(subscription, List.of(), List.of(), 0, true)));
    }
  }
}
