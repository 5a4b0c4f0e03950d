package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/** Queries all brokers in parallel, so that one that hangs can't delay the result. */
final class BrokerProbe {
  private final ConnectionPool pool;
  private final Metadata metadata;
  private final CompletableFuture<MetadataResponse> result = new CompletableFuture<>();
  private final Set<Long> queried = ConcurrentHashMap.newKeySet();
  private final Set<Long> responded = ConcurrentHashMap.newKeySet();

  /** The requests in flight, plus one until the first ones have all been sent. */
  private final AtomicInteger outstanding = new AtomicInteger(1);

  private volatile int brokers;
  private volatile @Nullable MqException failure;

  BrokerProbe(ConnectionPool pool, Metadata metadata) {
    this.pool = pool;
    this.metadata = metadata;
  }

  /** Returns a response as soon as half of the brokers have sent one, or throws. */
  MetadataResponse run(Deadline deadline) {
    query(pool.any());
    pool.nodes().forEach(this::queryNode);
    finishOne();
    try {
      return deadline.await(result);
    } catch (MqException e) {
      throw responded.isEmpty()
          ? e
          : new MqException("only " + responded.size() + " of " + brokers + " brokers respond", e);
    }
  }

  private void queryNode(long node) {
    if (queried.add(node)) {
      query(pool.to(node, Lane.PRODUCE));
    }
  }

  private void query(CompletableFuture<Connection> connecting) {
    outstanding.incrementAndGet();
    connecting
        .thenCompose(
            connection ->
                metadata
                    .ask(connection, TopicSelection.NAMES, List.of(), ByteBuffer.allocate(0))
                    .thenAccept(response -> count(connection.hello().nodeId(), response)))
        .whenComplete(
            (done, error) -> {
              if (error != null) {
                failure = Loop.unwrap(error);
              }
              finishOne();
            });
  }

  private void count(long node, MetadataResponse response) {
    brokers = response.brokers().size();
    responded.add(node);
    if (2 * responded.size() >= response.brokers().size()) {
      result.complete(response);
    } else {
      response.brokers().forEach(broker -> queryNode(broker.nodeId()));
    }
  }

  private void finishOne() {
    if (outstanding.decrementAndGet() == 0 && failure != null) {
      result.completeExceptionally(failure);
    }
  }
}
