package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CreditRequest;
import io.pulsemq.protocol.DeliverPush;
import io.pulsemq.protocol.SubscribePartition;
import io.pulsemq.protocol.SubscribeRequest;
import io.pulsemq.protocol.SubscribeResponse;
import io.pulsemq.protocol.TopicPartition;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Reads with SUBSCRIBE: one subscription for each leader, whose credit is its share of the room.
 */
final class PushTransport implements Transport {
  private final Fetcher fetcher;
  private final Map<Connection, Subscription> subscriptions = new HashMap<>();
  private int cookies;

  PushTransport(Fetcher fetcher) {
    this.fetcher = fetcher;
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

  private static Call<SubscribeResponse> call(
      long id, List<SubscribePartition> add, List<TopicPartition> remove, boolean close) {
    return new Call<>(
        Command.SUBSCRIBE,
        new SubscribeRequest(id, add, remove, 0, close)::write,
        SubscribeResponse::read);
  }

  private static List<TopicPartition> name(Cursor cursor) {
    return List.of(new TopicPartition(cursor.topicId, cursor.partition.number()));
  }

  private final class Subscription {
    private final Connection connection;
    private final CompletableFuture<SubscribeResponse> made;
    private final Map<Long, Cursor> byCookie = new HashMap<>();

    /** 0 until the broker has answered. */
    private long id;

    private long credit;

    Subscription(Connection connection) {
      this.connection = connection;
      made =
          connection.subscribe(
              call(0, List.of(), List.of(), false),
              DeliverPush::read,
              push -> fetcher.loop.execute(() -> delivered(push)),
              reason -> fetcher.loop.execute(() -> ended(reason)));
      fetcher.loop.when(
          made,
          answer -> {
            id = answer.subscription();
            byCookie.forEach(this::send);
            grant();
          },
          this::ended);
    }

    void add(Cursor cursor) {
      long cookie = Integer.toUnsignedLong(++cookies);
      byCookie.put(cookie, cursor);
      if (id != 0) {
        send(cookie, cursor);
      }
    }

    private void send(long cookie, Cursor cursor) {
      var added =
          new SubscribePartition(
              cursor.topicId,
              cursor.partition.number(),
              Cluster.NO_EPOCH,
              cursor.received.offset(),
              cursor.received.epoch(),
              cookie);
      fetcher.loop.when(
          connection.call(call(id, List.of(added), name(cursor), false)),
          answer -> answer.errors().forEach(item -> fail(cookie, new MqException(item.error()))),
          failure -> fail(cookie, failure));
    }

    void remove(Cursor cursor) {
      if (byCookie.values().remove(cursor) && id != 0) {
        connection.call(call(id, List.of(), name(cursor), false));
      }
    }

    /** Waits until the credit would double, so that there is not a CREDIT for each push. */
    void grant() {
      long more = Math.floorDiv(fetcher.room() - 1, Math.max(1, subscriptions.size())) + 1 - credit;
      if (id != 0 && more > Math.max(0, credit)) {
        credit += more;
        connection.credit(new CreditRequest(id, more));
      }
    }

    private void delivered(DeliverPush push) {
      credit -= push.batches().remaining();
      Cursor cursor = byCookie.get(push.cookie());
      if (push.error() != null) {
        fail(push.cookie(), new MqException(push.error()));
      } else if (cursor != null
          && !fetcher.received(cursor, push.batches(), push.highWatermark())) {
        remove(cursor);
      }
      grant();
    }

    private void fail(long cookie, MqException failure) {
      Cursor cursor = byCookie.remove(cookie);
      if (cursor != null) {
        fetcher.failed(cursor, failure);
      }
    }

    private void ended(MqException failure) {
      subscriptions.remove(connection, this);
      List.copyOf(byCookie.keySet()).forEach(cookie -> fail(cookie, failure));
    }

    void close() {
      made.thenAccept(
          answer -> {
            connection.unsubscribe(answer.subscription());
            connection.call(call(answer.subscription(), List.of(), List.of(), true));
          });
    }
  }
}
