package io.pulsemq.spring.boot;

import io.pulsemq.admin.Admin;
import io.pulsemq.admin.ClusterInfo;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import org.springframework.boot.health.contributor.AbstractHealthIndicator;
import org.springframework.boot.health.contributor.Health;

/**
 * A health indicator that is up while a broker responds and no listener has failed. A paused or
 * stopped listener does not count as failed.
 */
public class MqHealthIndicator extends AbstractHealthIndicator {
  private final Admin admin;
  private final MqListenerRegistry listeners;

  /** Creates an indicator whose checks use the timeout of {@code admin}. */
  public MqHealthIndicator(Admin admin, MqListenerRegistry listeners) {
    super("PulseMQ health check failed");
    this.admin = admin;
    this.listeners = listeners;
  }

  @Override
  protected void doHealthCheck(Health.Builder health) {
    ClusterInfo cluster = admin.describeCluster();
    health
        .up()
        .withDetail("clusterId", cluster.id())
        .withDetail("brokers", cluster.brokers().size());
    Map<String, String> states = new TreeMap<>();
    for (MqListenerContainer container : listeners.getListenerContainers()) {
      Optional<Throwable> failure = container.getFailure();
      failure.ifPresent(cause -> health.down());
      states.put(
          container.getEndpoint().id(),
          failure.map(cause -> "failed: " + cause).orElse(state(container)));
    }
    health.withDetail("listeners", states);
  }

  private static String state(MqListenerContainer container) {
    if (!container.isRunning()) {
      return "stopped";
    }
    return container.isPaused() ? "paused" : "running";
  }
}
