package io.pulsemq.spring.boot;

import io.pulsemq.admin.Admin;
import io.pulsemq.spring.listener.MqListenerRegistry;
import org.springframework.boot.health.contributor.AbstractHealthIndicator;
import org.springframework.boot.health.contributor.Health;

/**
 * A health indicator that is up while at least half of the brokers respond, the declared topics
 * have been created and no listener has failed. A paused or stopped listener has not failed.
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
    HealthCheck check = HealthCheck.run(admin, listeners);
    health.status(check.status()).withDetails(check.details());
  }
}
