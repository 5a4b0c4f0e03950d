package io.pulsemq.spring.observation;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.listener.StreamListenerContainer;
import java.util.List;

/**
 * Gauges and counters that complement the observations. This class requires {@code
 * micrometer-core}.
 */
public class MqMetrics implements MeterBinder {
  private final Producer producer;
  private final MqListenerRegistry listeners;

  /** Creates metrics for the producer and for all current and future containers. */
  public MqMetrics(Producer producer, MqListenerRegistry listeners) {
    this.producer = producer;
    this.listeners = listeners;
  }

  @Override
  public void bindTo(MeterRegistry meters) {
    Gauge.builder("mq.producer.buffered", producer, Producer::bufferedBytes)
        .baseUnit("bytes")
        .description("Size of the messages waiting for acknowledgment")
        .register(meters);
    listeners.forEachNowAndLater(container -> bind(container, meters));
  }

  private static void bind(MqListenerContainer container, MeterRegistry meters) {
    String id = container.getEndpoint().id();
    // After a refresh, meters with this ID would keep reading the previous container.
    for (String name : List.of("retries", "rejections", "lag")) {
      meters.find("mq.listener." + name).tag("listener", id).meters().forEach(meters::remove);
    }
    FunctionCounter.builder("mq.listener.retries", container, MqListenerContainer::getRetries)
        .description("Messages that failed and were retried")
        .tag("listener", id)
        .register(meters);
    FunctionCounter.builder("mq.listener.rejections", container, MqListenerContainer::getRejections)
        .description("Messages that failed permanently")
        .tag("listener", id)
        .register(meters);
    if (container instanceof StreamListenerContainer stream) {
      Gauge.builder("mq.listener.lag", stream, MqMetrics::lag)
          .description("Messages in the assigned partitions that have not been polled yet")
          .tag("listener", id)
          .register(meters);
    }
  }

  private static double lag(StreamListenerContainer container) {
    long lag = container.getLag();
    return lag < 0 ? Double.NaN : lag;
  }
}
