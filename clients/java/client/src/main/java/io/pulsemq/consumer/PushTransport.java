package io.pulsemq.consumer;

import io.pulsemq.MqException;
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
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * Reads with one subscription for each leader. Without a gate, a subscription's credit is its share
 * of the free buffer. With a gate, the credit limits only the bytes in transit.
 */
final class PushTransport implements Transport {
  /** Keeps a SUBSCRIBE request under 64 KiB. */
  private static final int CHANGES_MAX = 1024;

  private final Fetcher fetcher;
  private final @Nullable Gate gate;
  private final Map<Connection, Subscription> subscriptions = new HashMap<>();
  private int cookies;

  /** Decides which pushes are buffered. */
  interface Gate {
    boolean accepts(Cursor cursor, int bytes);

    /** Takes over a partition that has left its subscription because a push was not accepted. */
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
      for (TopicPartition partition : removed) {
        Cursor cursor = changes.remove(partition);
        if (cursor != null) {
          added.put(partition, addition(cursor));
        }
      }
      List<SubscribePartition> additions = List.copyOf(added.values());
      fetcher.loop.when(
          id == 0
              ? open(additions)
              : connection.call(call(new SubscribeRequest(id, additions, removed, 0, false))),
          response -> changed(added, response),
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
      }
      sendChanges();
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
      long total = gate == null ? fetcher.room() : Math.max(1, fetcher.settings.bufferBytes() / 2);
      return Math.floorDiv(total - 1, Math.max(1, subscriptions.size())) + 1 - credit;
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
      if (gate != null && !gate.accepts(cursor, push.batches().remaining())) {
        cursor.highWatermark = push.highWatermark();
        remove(cursor);
        gate.fellBehind(cursor, connection);
      } else if (!fetcher.received(cursor, push.batches(), push.highWatermark())) {
        remove(cursor);
      }
    }

    private void fail(long cookie, MqException failure) {
      Cursor cursor = byCookie.remove(cookie);
      if (cursor != null) {
        cookieOf.remove(cursor);
        changes.remove(name(cursor), cursor);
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
