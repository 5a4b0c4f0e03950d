package io.pulsemq.producer;

import io.pulsemq.Partition;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.InitProducerRequest;
import io.pulsemq.protocol.InitProducerResponse;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** Gives out producer ids. Partitions share one, but each is numbered only once under it. */
final class ProducerIds {
  private final Cluster cluster;
  private final Set<Partition> numbered = new HashSet<>();
  private @Nullable CompletableFuture<InitProducerResponse> current;

  ProducerIds(Cluster cluster) {
    this.cluster = cluster;
  }

  /** The first sequence of an id that the partition has not seen. */
  CompletableFuture<BatchWriter.Sequence> begin(Partition partition) {
    if (current == null || current.isCompletedExceptionally() || numbered.contains(partition)) {
      numbered.clear();
      current =
          cluster.callAny(
              new Call<>(
                  Command.INIT_PRODUCER,
                  new InitProducerRequest()::write,
                  InitProducerResponse::read));
    }
    numbered.add(partition);
    return current.thenApply(
        id -> new BatchWriter.Sequence(id.producerId(), id.producerEpoch(), 0));
  }
}
