package io.pulsemq.spring.test;

import io.pulsemq.spring.boot.MqConnectionDetails;
import io.pulsemq.test.TestBroker;
import java.util.List;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;

@TestConfiguration(proxyBeanMethods = false)
class TestBrokerConfiguration {
  @Bean
  TestBroker testBroker() {
    return TestBroker.start();
  }

  @Bean
  MqConnectionDetails testBrokerConnectionDetails(TestBroker broker) {
    return () -> List.of(broker.address());
  }
}
