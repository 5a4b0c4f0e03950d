package io.pulsemq.spring.boot;

import io.pulsemq.MqClient;
import io.pulsemq.internal.Deadline;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.time.Duration;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;

/**
 * Closes the auto-configured producer and client by one deadline, which includes the time that
 * listeners took to stop. Separate timeouts would add up to more than Kubernetes' 30 seconds.
 */
final class ShutdownDeadline
    implements DestructionAwareBeanPostProcessor, ApplicationListener<ContextClosedEvent> {
  private static final Duration TOTAL_MIN = Duration.ofSeconds(25);
  private static final Duration FLUSH_MIN = Duration.ofSeconds(5);

  /** An application that gives its listeners more time also has a longer grace period. */
  private static final Duration FLUSH_FULL = Duration.ofSeconds(30);

  private final ConfigurableListableBeanFactory beans;
  private Deadline deadline = Deadline.never();
  private Duration flush = FLUSH_MIN;
  private boolean closing;
  private boolean flushing;

  ShutdownDeadline(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public void onApplicationEvent(ContextClosedEvent event) {
    // The events of child contexts arrive here too.
    if (event.getApplicationContext().getAutowireCapableBeanFactory() == beans) {
      Duration total = longestListenerTimeout().plus(FLUSH_MIN);
      deadline = Deadline.after(total).atLeast(TOTAL_MIN);
      flush = total.compareTo(TOTAL_MIN) > 0 ? FLUSH_FULL : FLUSH_MIN;
      closing = true;
    }
  }

  private Duration longestListenerTimeout() {
    return beans.getBeansOfType(MqListenerRegistry.class, false, false).values().stream()
        .flatMap(registry -> registry.getListenerContainers().stream())
        .map(container -> container.getContainerProperties().getShutdownTimeout())
        .max(Duration::compareTo)
        .orElseGet(() -> beans.getBean(MqProperties.class).listener().shutdownTimeout());
  }

  @Override
  public boolean supportsAsyncExecution() {
    return false;
  }

  @Override
  public boolean requiresDestruction(Object bean) {
    return bean instanceof Producer || bean instanceof MqClient;
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    if (!closing || !isAutoConfigured(name)) {
      return;
    }
    if (!flushing) {
      flushing = true;
      deadline = deadline.atLeast(flush);
    }
    if (bean instanceof Producer producer) {
      producer.close(deadline.remaining());
    } else if (bean instanceof MqClient client) {
      client.close(deadline.remaining());
    }
  }

  private boolean isAutoConfigured(String name) {
    String factory =
        beans.containsBeanDefinition(name)
            ? beans.getBeanDefinition(name).getFactoryBeanName()
            : null;
    return factory != null && beans.getType(factory) == MqAutoConfiguration.class;
  }
}
