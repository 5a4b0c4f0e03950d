package io.pulsemq.comparison;

import java.util.concurrent.CompletableFuture;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.ApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListenerConfigurer;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.kafka.support.converter.StringJacksonJsonMessageConverter;
import org.springframework.validation.Validator;

/** Spring Boot's spring-kafka support, connected to the broker's Kafka port. */
final class SpringKafka implements Library {
  @ImportAutoConfiguration({KafkaAutoConfiguration.class, SslAutoConfiguration.class})
  static class Beans {
    @Bean
    ConcurrentKafkaListenerContainerFactory<Object, Object> custom(
        ConsumerFactory<Object, Object> consumers) {
      var factory = new ConcurrentKafkaListenerContainerFactory<Object, Object>();
      factory.setConsumerFactory(consumers);
      factory.setRecordMessageConverter(new StringJacksonJsonMessageConverter());
      factory.setConcurrency(2);
      return factory;
    }

    @Bean
    KafkaListenerConfigurer validation(Validator validator) {
      return registrar -> registrar.setValidator(validator);
    }
  }

  @Override
  public String prefix() {
    return "spring.kafka.";
  }

  @Override
  public String keyHeader() {
    return KafkaHeaders.KEY;
  }

  @Override
  public String topicHeader() {
    return KafkaHeaders.TOPIC;
  }

  @Override
  public void configure(AnnotationConfigApplicationContext context) {
    TestPropertyValues.of(
            "spring.kafka.bootstrap-servers=127.0.0.1:" + Broker.KAFKA_PORT,
            "spring.kafka.consumer.group-id=default-kafka",
            "spring.kafka.consumer.auto-offset-reset=earliest",
            // These two only speed up rebalances and shutdowns.
            "spring.kafka.consumer.heartbeat-interval=200ms",
            "spring.kafka.consumer.fetch-max-wait=50ms")
        .applyTo(context);
    context.register(Beans.class);
  }

  @Override
  public Lifecycle container(ApplicationContext context, String id) {
    return context.getBean(KafkaListenerEndpointRegistry.class).getListenerContainer(id);
  }

  @Override
  public void stop(ApplicationContext context) {
    var stopped = new CompletableFuture<Void>();
    context.getBean(KafkaListenerEndpointRegistry.class).stop(() -> stopped.complete(null));
    Run.eventually(stopped::isDone);
    template(context).flush();
  }

  @Override
  public int send(ApplicationContext context, String topic, String key) {
    return template(context).send(topic, key, "a").join().getRecordMetadata().partition();
  }

  @Override
  public void sendDefault(ApplicationContext context, String value) {
    template(context).sendDefault(value).join();
  }

  @SuppressWarnings("unchecked")
  private static KafkaTemplate<String, String> template(ApplicationContext context) {
    return context.getBean(KafkaTemplate.class);
  }
}
