package io.pulsemq.spring.boot;

import io.pulsemq.admin.Admin;
import io.pulsemq.admin.ClusterInfo;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;

/** The result of a health check, without the types that differ between Spring Boot 3 and 4. */
record HealthCheck(String status, Map<String, Object> details) {
  static HealthCheck run(Admin admin, MqListenerRegistry listeners) {
    ClusterInfo cluster = admin.checkCluster();
    boolean up = true;
    Map<String, String> states = new TreeMap<>();
    for (MqListenerContainer container : listeners.getListenerContainers()) {
      Optional<Throwable> failure = container.getFailure();
      up &= failure.isEmpty();
      states.put(
          container.getEndpoint().id(),
          failure.map(cause -> "failed: " + cause).orElse(state(container)));
    }
    Map<String, Object> details = new TreeMap<>();
    details.put("clusterId", cluster.id());
    details.put("brokers", cluster.brokers().size());
    details.put("listeners", states);
    Set<String> pending = new TreeSet<>(admin.declarations().pendingTopics());
    if (!pending.isEmpty()) {
      details.put("pendingTopics", pending);
    }
    return new HealthCheck(up && pending.isEmpty() ? "UP" : "DOWN", details);
  }

  private static String state(MqListenerContainer container) {
    if (!container.isRunning()) {
      return "stopped";
    }
    return container.isPaused() ? "paused" : "running";
  }
}
