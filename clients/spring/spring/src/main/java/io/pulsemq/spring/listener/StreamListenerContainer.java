package io.pulsemq.spring.listener;

import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** A listener container for a consumer group. It runs one consumer per thread. */
public final class StreamListenerContainer extends MqListenerContainer {
  private volatile List<StreamWorker> workers = List.of();

  StreamListenerContainer(
      MqClient client, MqListenerEndpoint endpoint, ContainerProperties properties) {
    super(client, endpoint, properties);
  }

  @Override
  List<? extends Worker> createWorkers() {
    workers =
        IntStream.range(0, properties.concurrency)
            .mapToObj(n -> new StreamWorker(this, n))
            .toList();
    return workers;
  }

  /** Returns the partitions currently assigned to the container's consumers. */
  public Set<Partition> getAssignedPartitions() {
    return workers.stream()
        .flatMap(worker -> worker.consumer.assignment().stream())
        .collect(Collectors.toSet());
  }

  /**
   * Returns the number of messages in the assigned partitions that have not been polled yet, or -1
   * if that is unknown, as it is until the consumers have joined.
   */
  public long getLag() {
    var lags = workers.stream().mapToLong(worker -> worker.consumer.lag()).summaryStatistics();
    return lags.getCount() == 0 || lags.getMin() < 0 ? -1 : lags.getSum();
  }
}
