package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.observation.MqMetrics;
import jakarta.annotation.PreDestroy;
import java.util.List;
import java.util.function.Consumer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.util.Assert;

class RefreshScopeTest extends BrokerFixture {
  @org.springframework.cloud.context.config.annotation.RefreshScope
  static class Taxes {
    @Value("${percent}")
    int percent;

    @Autowired Consumer<Object> results;
    @Autowired MqListenerRegistry registry;

    @MqListener(topic = "${t}", queue = true)
    void on(String order) {
      results.accept(percent);
      Assert.isTrue(!order.equals("bad"), "bad order");
    }

    @MqListener(topic = "${t}", group = "${t}.audit", id = "audit")
    void audit() {}

    @PreDestroy
    void close() {
      results.accept("destroyed with " + registry.getListenerContainers());
    }
  }

  private MqListenerRegistry registry;

  @BeforeEach
  void startTaxes() {
    TestPropertyValues.of("percent=19").applyTo(context);
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    context.getBeanFactory().registerSingleton("results", (Consumer<Object>) seen::add);
    registry = start(RefreshScope.class, Taxes.class);
  }

  private void refresh(String percent) {
    TestPropertyValues.of("percent=" + percent).applyTo(context);
    context.getBean(RefreshScope.class).refreshAll();
  }

  @Test
  void aRefreshReplacesTheContainersAndTheirMeters() {
    var meters = new SimpleMeterRegistry();
    new MqMetrics(client.newProducer().build(), registry).bindTo(meters);
    List<MqListenerContainer> old = registry.getListenerContainers();
    String id = old.get(1).getEndpoint().id();
    refresh("20");
    refresh("21");
    assertThat(old).noneMatch(MqListenerContainer::isRunning);
    assertThat(take(2)).containsOnly("destroyed with []");
    assertThat(registry.getListenerContainers())
        .extracting(each -> each.getEndpoint().id())
        .containsExactly("audit", id);
    send("a", "b", "bad");
    assertThat(take(3)).containsOnly(21);
    deadLetter();
    assertThat(meters.get("mq.listener.rejections").tag("listener", id).functionCounter().count())
        .isEqualTo(1);
  }

  @Test
  void pausedAndStoppedListenersStayThatWayEvenAfterAFailedRefresh() {
    registry.getListenerContainers().get(0).stop();
    registry.getListenerContainers().get(1).pause();
    assertThatThrownBy(() -> refresh("many")).hasMessageContaining("percent");
    refresh("20");
    assertThat(registry.getListenerContainers())
        .extracting(each -> List.of(each.isRunning(), each.isPaused()))
        .containsExactly(List.of(false, false), List.of(true, true));
  }
}
