package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * One admin request that any broker can serve. A broker that responds with SHUTTING_DOWN has
 * changed nothing, so the request goes to the other brokers in turn, until the deadline.
 */
public final class AnyBroker {
  /** A broker lists the others from memory, so a longer wait means that it has stopped. */
  private static final Duration DISCOVERY_TIMEOUT = Duration.ofSeconds(1);

  private final ConnectionPool pool;
  private final Metadata metadata;
  private final Deadline deadline;
  private final Set<Long> tried = new HashSet<>();
  private @Nullable MqException refusal;

  AnyBroker(ConnectionPool pool, Metadata metadata, Deadline deadline) {
    this.pool = pool;
    this.metadata = metadata;
    this.deadline = deadline;
  }

  /** Sends a request that changes nothing. It is repeated once if its connection ends. */
  public <T> T read(Function<Connection, CompletableFuture<T>> request) {
    return send(request, false);
  }

  /** Sends a change after a ping. It is not repeated if its outcome is unknown. */
  public <T> T change(Call<T> call) {
    return send(broker -> broker.call(call), true);
  }

  private <T> T send(Function<Connection, CompletableFuture<T>> request, boolean change) {
    Backoff backoff = Backoff.retry();
    for (boolean first = true; ; first = false) {
      boolean mayHaveChanged = false;
      try {
        Connection broker = deadline.await(connect());
        tried.add(broker.hello().nodeId());
        if (change) {
          deadline.await(broker.ping());
          mayHaveChanged = true;
        }
        return deadline.await(request.apply(broker));
      } catch (MqException e) {
        if (e.code() == Code.SHUTTING_DOWN) {
          refusal = e;
          discoverBrokers();
        } else if (mayHaveChanged || !shouldRepeat(e, first)) {
          throw e;
        }
        if (refusal != null) {
          deadline.atMost(backoff.next(e)).sleep();
          if (deadline.passed()) {
            throw refusal;
          }
        }
      }
    }
  }

  private boolean shouldRepeat(MqException failure, boolean first) {
    boolean lost = failure.kind() == Kind.CONNECTION;
    return refusal == null ? lost && first : lost || failure.kind() == Kind.TIMEOUT;
  }

  private CompletableFuture<Connection> connect() {
    if (refusal == null) {
      return pool.any();
    }
    List<Long> untried = pool.nodes().stream().filter(node -> !tried.contains(node)).toList();
    if (untried.isEmpty()) {
      tried.clear();
      return pool.any();
    }
    long node = ConnectionPool.pick(untried);
    tried.add(node);
    return pool.to(node, Lane.PRODUCE);
  }

  /** Asks for the other brokers, if the client knows only its seeds. */
  private void discoverBrokers() {
    if (pool.nodes().isEmpty()) {
      var listed = metadata.ask(TopicSelection.NAMES, List.of(), ByteBuffer.allocate(0));
      deadline.atMost(DISCOVERY_TIMEOUT).sleep(listed.handle((response, failure) -> null));
    }
  }
}
