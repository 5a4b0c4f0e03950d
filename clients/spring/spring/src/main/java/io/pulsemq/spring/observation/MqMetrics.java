package io.pulsemq.spring.observation;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.listener.StreamListenerContainer;

/** The gauges and counters that observations do not give. It needs {@code micrometer-core}. */
public class MqMetrics implements MeterBinder {
  private final Producer producer;
  private final MqListenerRegistry listeners;

  /** Measures the producer, and all containers that there are and will be. */
  public MqMetrics(Producer producer, MqListenerRegistry listeners) {
    this.producer = producer;
    this.listeners = listeners;
  }

  @Override
  public void bindTo(MeterRegistry meters) {
    Gauge.builder("mq.producer.buffered", producer, Producer::bufferedBytes)
        .baseUnit("bytes")
        .description("Records that are not acknowledged yet")
        .register(meters);
    listeners.forEachNowAndLater(container -> bind(container, meters));
  }

  private static void bind(MqListenerContainer container, MeterRegistry meters) {
    String id = container.getEndpoint().id();
    FunctionCounter.builder("mq.listener.retries", container, MqListenerContainer::getRetries)
        .description("Records that failed and were given back")
        .tag("listener", id)
        .register(meters);
    FunctionCounter.builder("mq.listener.rejections", container, MqListenerContainer::getRejections)
        .description("Records that were given up")
        .tag("listener", id)
        .register(meters);
    if (container instanceof StreamListenerContainer stream) {
      Gauge.builder("mq.listener.lag", stream, StreamListenerContainer::getLag)
          .description("Records of the assigned partitions that were not polled yet")
          .tag("listener", id)
          .register(meters);
    }
  }
}
