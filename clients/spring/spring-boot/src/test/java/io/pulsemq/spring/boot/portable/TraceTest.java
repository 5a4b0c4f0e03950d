package io.pulsemq.spring.boot.portable;

import static org.assertj.core.api.Assertions.assertThat;

import brave.Tracing;
import brave.context.slf4j.MDCScopeDecorator;
import brave.propagation.ThreadLocalCurrentTraceContext;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.tracing.brave.bridge.BraveCurrentTraceContext;
import io.micrometer.tracing.brave.bridge.BravePropagator;
import io.micrometer.tracing.brave.bridge.BraveTracer;
import io.micrometer.tracing.handler.PropagatingReceiverTracingObservationHandler;
import io.micrometer.tracing.handler.PropagatingSenderTracingObservationHandler;
import io.pulsemq.MqClient;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.listener.MqListenerContainer;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class TraceTest extends BootFixture {
  private static final String TRACE = "5a".repeat(8);

  @AutoClose
  private final Tracing tracing =
      Tracing.newBuilder()
          .currentTraceContext(
              ThreadLocalCurrentTraceContext.newBuilder()
                  .addScopeDecorator(MDCScopeDecorator.get())
                  .build())
          .build();

  private final BlockingQueue<String> loggedTraces = new LinkedBlockingQueue<>();
  private final List<String> observed = new CopyOnWriteArrayList<>();

  record Shipping(MqClient client, MqTemplate template) {
    @MqListener(topic = "parcels", group = "shipping", queue = true)
    void ship(String parcel) {
      template.send("traced", parcel);
      client.requester("parcels.dead").request("traced", parcel, String.class, TIMEOUT);
      client.transact(tx -> tx.send("traced", parcel));
      throw new IllegalStateException("no courier");
    }
  }

  private ObservationRegistry registry() {
    var tracer =
        new BraveTracer(
            tracing.tracer(), new BraveCurrentTraceContext(tracing.currentTraceContext()));
    var propagator = new BravePropagator(tracing);
    ObservationRegistry registry = ObservationRegistry.create();
    registry
        .observationConfig()
        .observationPredicate((name, context) -> observed.add(name))
        .observationHandler(new PropagatingSenderTracingObservationHandler<>(tracer, propagator))
        .observationHandler(new PropagatingReceiverTracingObservationHandler<>(tracer, propagator));
    return registry;
  }

  @Test
  void sendsAndFailuresStayInTheJobsTrace() {
    var appender =
        new AppenderBase<ILoggingEvent>() {
          @Override
          protected void append(ILoggingEvent event) {
            if (event.getMessage().contains("failed for parcels")) {
              loggedTraces.add(event.getMDCPropertyMap().getOrDefault("traceId", ""));
            }
          }
        };
    appender.start();
    var log = (Logger) LoggerFactory.getLogger(MqListenerContainer.class);
    log.addAppender(appender);
    try {
      runner
          .withBean(ObservationRegistry.class, this::registry)
          .withBean(Shipping.class)
          .withBean(NewQueue.class, () -> new NewQueue("parcels", "shipping").withMaxAttempts(1))
          .withBean(NewTopic.class, () -> new NewTopic("traced", 1))
          .run(context -> shipTwoParcels(context.getBean(MqClient.class)));
    } finally {
      log.detachAppender(appender);
    }
  }

  private void shipTwoParcels(MqClient client) throws InterruptedException {
    var producer = client.producer("parcels");
    producer.send(producer.toRecord("a").withHeader("b3", TRACE + "-" + TRACE + "-1"));
    assertThat(loggedTraces.take()).isEqualTo(TRACE);
    assertThat(read(client, "traced", 3))
        .allSatisfy(sent -> assertThat(sent.header("X-B3-TraceId")).contains(TRACE));
    assertThat(observed).containsExactly("mq.listener", "mq.template", "mq.client", "mq.client");
    producer.send("b");
    assertThat(loggedTraces.take()).isNotEmpty().isNotEqualTo(TRACE);
  }
}
