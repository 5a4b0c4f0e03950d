package io.pulsemq.spring.listener;

import io.pulsemq.Partition;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** Applies a container's record filter, and acknowledges the messages that it skips. */
final class FilteredDeliveries {
  /** In a consumer group, the last message of each partition that the listener received. */
  private final Map<Partition, OpenDelivery> lastAccepted = new ConcurrentHashMap<>();

  /** Calls the listener with the accepted messages, and returns its failure or the filter's. */
  @Nullable Exception deliver(
      List<? extends OpenDelivery> deliveries,
      MqRecordFilter filter,
      Function<List<OpenDelivery>, @Nullable Exception> listener) {
    Set<OpenDelivery> accepted = new LinkedHashSet<>(deliveries);
    try {
      accepted.removeIf(delivery -> !filter.accept(delivery.record()));
    } catch (Exception e) {
      return e;
    }
    Exception failure = accepted.isEmpty() ? null : listener.apply(List.copyOf(accepted));
    if (failure != null) {
      return failure;
    }
    for (OpenDelivery delivery : deliveries) {
      if (!accepted.contains(delivery)) {
        skip(delivery);
      } else if (!delivery.isQueue()) {
        lastAccepted.put(delivery.record().partition(), delivery);
      }
    }
    return null;
  }

  /** A commit covers earlier messages, so it must not pass one that awaits a manual ack. */
  private void skip(OpenDelivery delivery) {
    OpenDelivery earlier = lastAccepted.get(delivery.record().partition());
    if (delivery.claim() && (earlier == null || !earlier.isOpen())) {
      delivery.acknowledge();
    }
  }
}
