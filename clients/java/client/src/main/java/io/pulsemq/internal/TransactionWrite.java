package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * One of a transaction's requests to a partition's leader.
 *
 * @param attempt sends the request, and is called again only after its last result has failed
 */
public record TransactionWrite(
    Partition partition, Function<Cluster.Route, CompletableFuture<Void>> attempt) {
  /** Sends the writes in parallel, and retries them for up to the request timeout. */
  public static void sendAll(Cluster cluster, List<TransactionWrite> writes) {
    Deadline deadline = Deadline.after(cluster.settings().requestTimeout());
    Map<TransactionWrite, Backoff> backoffs = new HashMap<>();
    Set<TransactionWrite> lookedUp = new HashSet<>();
    List<TransactionWrite> pending = writes;
    while (!pending.isEmpty()) {
      List<CompletableFuture<Void>> results =
          pending.stream()
              .map(each -> cluster.leader(each.partition, Lane.PRODUCE).thenCompose(each.attempt))
              .toList();
      List<TransactionWrite> failed = new ArrayList<>();
      List<CompletableFuture<Void>> pauses = new ArrayList<>();
      for (int i = 0; i < pending.size(); i++) {
        TransactionWrite write = pending.get(i);
        try {
          deadline.await(results.get(i));
        } catch (MqException e) {
          if (e.code() == Code.UNKNOWN_TOPIC && lookedUp.add(write)) {
            // The topic may have been recreated with a new ID.
            cluster.metadata().forget(write.partition.topic());
          } else if (e.retriable() && e.kind() != Kind.TIMEOUT && !deadline.passed()) {
            Backoff backoff = backoffs.computeIfAbsent(write, key -> Backoff.retry());
            pauses.add(cluster.metadata().recover(write.partition, e, backoff));
          } else {
            throw new MqException("cannot write to " + write.partition, e);
          }
          failed.add(write);
        }
      }
      pauses.forEach(deadline::sleep);
      pending = failed;
    }
  }
}
