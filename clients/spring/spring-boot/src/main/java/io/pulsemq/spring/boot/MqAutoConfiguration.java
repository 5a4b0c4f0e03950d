package io.pulsemq.spring.boot;

import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.MqClient;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.EnableMq;
import io.pulsemq.spring.MqAdmin;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.convert.JsonMqMessageConverter;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.listener.ContainerProperties;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerAnnotationBeanPostProcessor;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.observation.MqMetrics;
import io.pulsemq.spring.observation.MqObservations;
import java.util.Optional;
import java.util.function.Supplier;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.LazyInitializationExcludeFilter;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.core.task.VirtualThreadTaskExecutor;
import org.springframework.util.function.SingletonSupplier;

/**
 * Auto-configuration for the client, template, topics and listeners. Each bean backs off if the
 * application defines its own.
 */
@AutoConfiguration
@ConditionalOnClass(MqTemplate.class)
@EnableConfigurationProperties(MqProperties.class)
@EnableMq
public final class MqAutoConfiguration implements SmartInitializingSingleton {
  private final MqProperties properties;
  private final ObjectProvider<MqCustomizer> customizers;
  private final ObjectProvider<ObservationRegistry> observations;

  // The client looks these beans up late, because they may depend on it.
  private final Supplier<MqMessageConverter> clientConverter;
  private final Supplier<ObservationRegistry> clientObservations;

  MqAutoConfiguration(
      MqProperties properties,
      ObjectProvider<MqCustomizer> customizers,
      ObjectProvider<ObservationRegistry> observations,
      ObjectProvider<MqMessageConverter> converters) {
    this.properties = properties;
    this.customizers = customizers;
    this.observations = observations;
    clientConverter =
        SingletonSupplier.of(() -> converters.getIfUnique(() -> ConverterSerializer.PLAIN_JSON));
    clientObservations =
        SingletonSupplier.of(() -> observations.getIfUnique(() -> ObservationRegistry.NOOP));
  }

  /** Looks up the client's beans now, because a first send during shutdown no longer could. */
  @Override
  public void afterSingletonsInstantiated() {
    clientConverter.get();
    clientObservations.get();
  }

  /** Nobody asks for a listener's bean, so a lazy one would never listen. */
  @Bean
  static LazyInitializationExcludeFilter eagerMqListeners() {
    return (name, definition, type) -> MqListenerAnnotationBeanPostProcessor.hasListeners(type);
  }

  @Bean
  static ShutdownDeadline mqShutdownDeadline(ConfigurableListableBeanFactory beans) {
    return new ShutdownDeadline(beans);
  }

  @Bean
  static ConfigurationPropertiesBindHandlerAdvisor mqApplicationPropertiesAdvisor() {
    return ApplicationPropertiesHandler::new;
  }

  @Bean
  @ConditionalOnMissingBean
  MqConnectionDetails mqConnectionDetails(
      ObjectProvider<SslBundles> bundles, ObjectProvider<MqContainerConnectionDetails> containers) {
    return new PropertiesMqConnectionDetails(properties, bundles, containers.stream().toList());
  }

  @Bean
  @ConditionalOnMissingBean
  MqClient mqClient(MqConnectionDetails details, Environment environment) {
    MqClient.Builder builder =
        MqPropertiesMapper.client(
            properties,
            details.getBootstrapServers(),
            environment.getProperty("spring.application.name"));
    Optional.ofNullable(details.getCredentials()).ifPresent(builder::credentials);
    builder.portMapped(details.isPortMapped());
    builder.serializer(new ConverterSerializer(clientConverter));
    if (properties.template().observationEnabled()) {
      builder.interceptor(MqObservations.interceptor(clientObservations));
    }
    if (details.getSslBundle() != null) {
      builder.tls(() -> details.getSslBundle().createSslContext());
    }
    customizers.orderedStream().forEach(each -> each.customize(builder));
    MqClient client = properties.failFast() ? builder.connect() : builder.build();
    client.admin().declarations().setBrokerOptional(!properties.failFast());
    return client;
  }

  @Bean
  @ConditionalOnMissingBean
  Producer mqProducer(MqClient client) {
    Producer.Builder builder = client.newProducer();
    MqPropertiesMapper.producer(properties.producer(), builder);
    customizers.orderedStream().forEach(each -> each.customize(builder));
    return builder.build();
  }

  @Bean
  @ConditionalOnMissingBean
  MqMessageConverter mqMessageConverter(BeanFactory beans) {
    return SpringBootVersion.getVersion().startsWith("3.")
        ? Boot3Converter.of(beans)
        : new JsonMqMessageConverter(PayloadMapper.of(beans));
  }

  @Bean
  @ConditionalOnMissingBean
  MqTemplate mqTemplate(Producer producer, MqMessageConverter converter) {
    var template = new MqTemplate(producer, converter);
    template.setDefaultTopic(properties.template().defaultTopic());
    template.setTypeHeader(properties.template().typeHeader());
    if (properties.template().observationEnabled()) {
      observations.ifUnique(template::setObservationRegistry);
    }
    return template;
  }

  @Bean
  @ConditionalOnMissingBean(MqAdmin.class)
  static EarlyTopicCreator mqEarlyTopicCreator(ListableBeanFactory beans) {
    return new EarlyTopicCreator(beans);
  }

  @Bean
  @ConditionalOnMissingBean
  MqAdmin mqAdmin(
      MqClient client, ObjectProvider<NewTopic> topics, ObjectProvider<NewQueue> queues) {
    return new MqAdmin(
        client.admin(),
        topics.orderedStream().toList(),
        queues.orderedStream().toList(),
        properties.failFast());
  }

  @Bean
  @ConditionalOnMissingBean(name = MqListenerContainerFactory.DEFAULT_BEAN_NAME)
  MqListenerContainerFactory mqListenerContainerFactory(
      MqClient client,
      MqMessageConverter converter,
      MqListenerContainerFactoryConfigurer configurer) {
    var factory = new MqListenerContainerFactory(client, converter);
    configurer.configure(factory);
    return factory;
  }

  @Bean
  @ConditionalOnMissingBean
  MqListenerContainerFactoryConfigurer mqListenerContainerFactoryConfigurer(
      MqClient client,
      Environment environment,
      ObjectProvider<MqErrorHandler> errorHandler,
      ObjectProvider<RebalanceListener> rebalanceListener) {
    return factory -> {
      ContainerProperties containers = factory.getContainerProperties();
      MqPropertiesMapper.consumer(
          properties.consumer(), containers, client, Binder.get(environment));
      MqPropertiesMapper.listener(properties.listener(), containers);
      if (environment.getProperty("spring.threads.virtual.enabled", Boolean.class, false)) {
        containers.setTaskExecutor(new VirtualThreadTaskExecutor("mq-listener-"));
      }
      errorHandler.ifUnique(containers::setErrorHandler);
      rebalanceListener.ifAvailable(containers::setRebalanceListener);
      if (properties.listener().observationEnabled()) {
        observations.ifUnique(containers::setObservationRegistry);
      }
      customizers.orderedStream().forEach(each -> each.customize(containers));
    };
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(MeterBinder.class)
  static class MetricsConfiguration {
    @Bean
    @ConditionalOnMissingBean
    MqMetrics mqMetrics(Producer producer, MqListenerRegistry listeners) {
      return new MqMetrics(producer, listeners);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HealthIndicator.class)
  static class HealthConfiguration {
    @Bean
    @ConditionalOnEnabledHealthIndicator("mq")
    @ConditionalOnMissingBean(name = "mqHealthIndicator")
    MqHealthIndicator mqHealthIndicator(
        MqClient client, MqListenerRegistry listeners, MqProperties properties) {
      return new MqHealthIndicator(
          client.admin().withTimeout(properties.connectTimeout()), listeners);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(
      name =
          "org.springframework.boot.actuate.autoconfigure.health.HealthEndpointAutoConfiguration")
  @ConditionalOnExpression(
      "${management.health.mq.enabled:${management.health.defaults.enabled:true}}")
  static class Boot3HealthConfiguration {
    @Bean
    @ConditionalOnMissingBean(name = "mqHealthIndicator")
    Boot3HealthIndicator mqHealthIndicator(
        MqClient client, MqListenerRegistry listeners, MqProperties properties) {
      return new Boot3HealthIndicator(
          client.admin().withTimeout(properties.connectTimeout()), listeners);
    }
  }
}
