package io.pulsemq.spring.boot;

import io.pulsemq.admin.Admin;
import io.pulsemq.spring.listener.MqListenerRegistry;
import org.springframework.boot.actuate.health.AbstractHealthIndicator;
import org.springframework.boot.actuate.health.Health;

/** The equivalent of {@link MqHealthIndicator} for Spring Boot 3. */
final class Boot3HealthIndicator extends AbstractHealthIndicator {
  private final Admin admin;
  private final MqListenerRegistry listeners;

  Boot3HealthIndicator(Admin admin, MqListenerRegistry listeners) {
    super("PulseMQ health check failed");
    this.admin = admin;
    this.listeners = listeners;
  }

  @Override
  protected void doHealthCheck(Health.Builder health) {
    HealthCheck check = HealthCheck.run(admin, listeners);
    health.status(check.status()).withDetails(check.details());
  }
}
