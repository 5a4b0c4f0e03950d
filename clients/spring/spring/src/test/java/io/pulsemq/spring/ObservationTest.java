package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.observation.DefaultMeterObservationHandler;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationHandler;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.ReceiverContext;
import io.micrometer.observation.transport.SenderContext;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.observation.MqMetrics;
import java.io.IOException;
import org.junit.jupiter.api.Test;
import org.springframework.util.backoff.FixedBackOff;

class ObservationTest extends BrokerFixture {
  private final MeterRegistry meters = new SimpleMeterRegistry();
  private final ObservationRegistry observations = ObservationRegistry.create();

  /** Does what a tracer's handlers do. */
  private final class Propagation implements ObservationHandler<Observation.Context> {
    @Override
    public boolean supportsContext(Observation.Context any) {
      return true;
    }

    @Override
    public void onStart(Observation.Context started) {
      if (started instanceof SenderContext<?> sender) {
        inject(sender);
      } else {
        extract((ReceiverContext<?>) started);
      }
    }

    private <C> void inject(SenderContext<C> sender) {
      sender.getSetter().set(sender.getCarrier(), "traceparent", "the trace");
    }

    private <C> void extract(ReceiverContext<C> receiver) {
      seen.add(receiver.getGetter().get(receiver.getCarrier(), "traceparent"));
    }
  }

  @Test
  @SuppressWarnings("deprecation") // The meter handler's constructor, under Boot 4.2.
  void sendsAndCallsAreTracedTimedAndCounted() {
    observations
        .observationConfig()
        .observationHandler(new Propagation())
        .observationHandler(new DefaultMeterObservationHandler(meters));
    template.setObservationRegistry(observations);
    properties.setObservationRegistry(observations);
    properties.setErrorHandler(new DefaultErrorHandler(new FixedBackOff(3_600_000, 1)));
    send("a", "b");
    listen(
        false,
        text -> {
          seen.add(observations.getCurrentObservation().getContext().getContextualName());
          throw new IOException();
        });
    new MqMetrics(client.producer(topic), context.getBean(MqListenerRegistry.class)).bindTo(meters);

    assertThat(take(2)).containsExactly("the trace", "process " + topic);
    eventually(() -> meters.get("mq.listener.lag").gauge().value() == 2);
    assertThat(meters.get("mq.listener.retries").functionCounter().count()).isOne();
    assertThat(meters.get("mq.listener").tag("error", "IOException").timer().count()).isOne();
    assertThat(meters.get("mq.template").tag("messaging.destination.name", topic).timer().count())
        .isEqualTo(2);
  }
}
