package io.pulsemq.spring.boot;

import io.pulsemq.admin.Admin;
import io.pulsemq.admin.ClusterInfo;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** The result of a health check, without the types that differ between Spring Boot 3 and 4. */
record HealthCheck(String status, Map<String, Object> details) {
  static HealthCheck run(Admin admin, MqListenerRegistry listeners) {
    ClusterInfo cluster = admin.describeCluster();
    boolean up = true;
    Map<String, String> states = new TreeMap<>();
    for (MqListenerContainer container : listeners.getListenerContainers()) {
      Optional<Throwable> failure = container.getFailure();
      up &= failure.isEmpty();
      states.put(
          container.getEndpoint().id(),
          failure.map(cause -> "failed: " + cause).orElse(state(container)));
    }
    Map<String, Object> details =
        Map.of("clusterId", cluster.id(), "brokers", cluster.brokers().size(), "listeners", states);
    return new HealthCheck(up ? "UP" : "DOWN", new TreeMap<>(details));
  }

  private static String state(MqListenerContainer container) {
    if (!container.isRunning()) {
      return "stopped";
    }
    return container.isPaused() ? "paused" : "running";
  }
}
