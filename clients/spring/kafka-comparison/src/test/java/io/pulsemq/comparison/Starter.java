package io.pulsemq.comparison;

import io.pulsemq.MqClient;
import io.pulsemq.spring.MqHeaders;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.boot.MqAutoConfiguration;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerRegistry;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.ApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;

/** The PulseMQ starter, connected to the broker's native port. */
final class Starter implements Library {
  @ImportAutoConfiguration({MqAutoConfiguration.class, SslAutoConfiguration.class})
  static class Beans {
    @Bean
    MqListenerContainerFactory custom(MqClient client, MqMessageConverter converter) {
      var factory = new MqListenerContainerFactory(client, converter);
      factory.getContainerProperties().setConcurrency(2);
      return factory;
    }
  }

  @Override
  public String prefix() {
    return "mq.";
  }

  @Override
  public String keyHeader() {
    return MqHeaders.KEY;
  }

  @Override
  public String topicHeader() {
    return MqHeaders.TOPIC;
  }

  @Override
  public void configure(AnnotationConfigApplicationContext context) {
    TestPropertyValues.of(
            "mq.bootstrap-servers=" + Broker.ADDRESS,
            "mq.consumer.group=default-mq",
            "mq.connect-timeout=1m")
        .applyTo(context);
    context.register(Beans.class);
  }

  @Override
  public Lifecycle container(ApplicationContext context, String id) {
    return context.getBean(MqListenerRegistry.class).getListenerContainer(id);
  }

  @Override
  public void stop(ApplicationContext context) {
    context.getBean(MqListenerRegistry.class).getListenerContainers().forEach(Lifecycle::stop);
  }

  @Override
  public int send(ApplicationContext context, String topic, String key) {
    return context.getBean(MqTemplate.class).send(topic, key, "a").join().partition().number();
  }

  @Override
  public void sendDefault(ApplicationContext context, String value) {
    context.getBean(MqTemplate.class).sendDefault(value).join();
  }
}
