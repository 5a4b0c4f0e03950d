package io.pulsemq.spring.listener;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** Applies a container's record filter, and acknowledges the messages that it skips. */
final class FilteredDeliveries {
  private FilteredDeliveries() {}

  /** Calls the listener with the accepted messages, and returns its failure or the filter's. */
  static @Nullable Exception deliver(
      List<? extends OpenDelivery> deliveries,
      MqRecordFilter filter,
      Function<List<OpenDelivery>, @Nullable Exception> listener) {
    Set<OpenDelivery> accepted = new LinkedHashSet<>(deliveries);
    try {
      accepted.removeIf(delivery -> !filter.accept(delivery.record()));
    } catch (Exception e) {
      return e;
    }
    // This comes first, because the listener's transaction can't commit past an open message.
    for (OpenDelivery delivery : deliveries) {
      if (!accepted.contains(delivery)) {
        delivery.acknowledgeIfOpen();
      }
    }
    return accepted.isEmpty() ? null : listener.apply(List.copyOf(accepted));
  }
}
