package io.pulsemq.slice;

import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.spring.MqListener;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;

/** The components that the slice finds by scanning. */
final class Shop {
  @ConfigurationProperties("shop")
  record Settings(int replicas) {}

  @Configuration
  @EnableConfigurationProperties(Settings.class)
  static class Topics {
    @Value("${shop.backoff:1h}")
    private String backoff;

    @Bean
    NewTopic emails(Settings settings) {
      return new NewTopic("emails", 3, settings.replicas(), Map.of("queue.backoff.ms", backoff));
    }

    @Bean
    NewQueue refunds() {
      return new NewQueue("refunds", "refunders");
    }

    @Bean
    @Profile("production")
    NewTopic audit() {
      return new NewTopic("audit", 1);
    }

    @Bean
    NewTopic tenants(DataSource missing) {
      return new NewTopic("tenants", 1);
    }

    @Bean
    Runnable unrelated() {
      throw new IllegalStateException("the slice must not create this bean");
    }
  }

  @TestConfiguration
  static class OfAnotherTest {
    @Bean
    NewTopic foreign() {
      return new NewTopic("foreign", 1);
    }
  }

  @Component
  static class Mailer {
    private final AtomicInteger attempts = new AtomicInteger();

    @MqListener(topic = "emails", group = "mailers", queue = true)
    @SendTo("receipts")
    String send(String to) {
      if (attempts.incrementAndGet() == 1) {
        throw new IllegalStateException("server busy");
      }
      return to;
    }
  }
}
