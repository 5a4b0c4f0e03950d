package io.pulsemq.spring.listener;

import io.pulsemq.spring.AckMode;
import io.pulsemq.spring.EnableMq;
import io.pulsemq.spring.MqListener;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Stream;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.BeanInitializationException;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanExpressionContext;
import org.springframework.beans.factory.config.BeanExpressionResolver;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.convert.ConversionException;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

/** Finds {@link MqListener} methods and registers a container for each one. */
public class MqListenerAnnotationBeanPostProcessor
    implements BeanPostProcessor, SmartInitializingSingleton {
  private final ConfigurableBeanFactory beans;
  private final Queue<Runnable> deferred = new ConcurrentLinkedQueue<>();
  private volatile boolean ready;

  /** Creates the post-processor. {@link EnableMq} imports it. */
  public MqListenerAnnotationBeanPostProcessor(ConfigurableBeanFactory beans) {
    this.beans = beans;
  }

  /** Returns the listener methods that a class declares or inherits. */
  public static Map<Method, MqListener> listenersOf(Class<?> type) {
    if (!AnnotationUtils.isCandidateClass(type, MqListener.class)) {
      return Map.of();
    }
    MethodIntrospector.MetadataLookup<MqListener> lookup =
        method -> AnnotatedElementUtils.findMergedAnnotation(method, MqListener.class);
    return MethodIntrospector.selectMethods(type, lookup);
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    // Factories and handlers are looked up later: they may depend on the listener's bean.
    listenersOf(AopProxyUtils.ultimateTargetClass(bean))
        .forEach((method, listener) -> deferred.add(() -> register(bean, name, method, listener)));
    if (ready) {
      afterSingletonsInstantiated();
    }
    return bean;
  }

  @Override
  public void afterSingletonsInstantiated() {
    ready = true;
    for (Runnable next = deferred.poll(); next != null; next = deferred.poll()) {
      next.run();
    }
  }

  private void register(Object bean, String beanName, Method method, MqListener listener) {
    String name = beanName + "." + method.getName();
    try {
      var factory =
          beans.getBean(
              resolve(listener.containerFactory()).orElse(""), MqListenerContainerFactory.class);
      var target = new ListenerMethod(bean, method, listener.batch(), factory.converter);
      List<String> topics =
          Stream.of(listener.topic())
              .flatMap(entry -> resolve(entry).stream())
              .flatMap(names -> Stream.of(StringUtils.tokenizeToStringArray(names, ",")))
              .toList();
      MqListenerContainer container =
          factory.createContainer(
              new MqListenerEndpoint(
                  resolve(listener.id()).orElse(name),
                  resolve(listener.group()).orElse(factory.getContainerProperties().group),
                  topics,
                  resolve(listener.topicPattern()).orElse(""),
                  listener.queue(),
                  listener.batch(),
                  target));
      override(container.getContainerProperties(), listener, target.takesAcknowledgment());
      Assert.isTrue(
          !target.isAsync() || container.getContainerProperties().ackMode.isManual(),
          "with @Async, a message would be acknowledged before the method runs: "
              + "set concurrency instead, or take an Acknowledgment and use a manual ack mode");
      beans.getBean(MqListenerRegistry.class).register(container);
    } catch (IllegalArgumentException | BeansException e) {
      throw new BeanInitializationException("@MqListener on " + name + ": " + e.getMessage(), e);
    }
  }

  private void override(ContainerProperties properties, MqListener listener, boolean acknowledges) {
    if (acknowledges && !properties.ackMode.isManual()) {
      properties.setAckMode(AckMode.MANUAL);
    }
    attribute("ackMode", listener.ackMode(), AckMode.class).ifPresent(properties::setAckMode);
    attribute("concurrency", listener.concurrency(), Integer.class)
        .ifPresent(properties::setConcurrency);
    attribute("autoStartup", listener.autoStartup(), Boolean.class)
        .ifPresent(properties::setAutoStartup);
    resolve(listener.errorHandler())
        .ifPresent(name -> properties.setErrorHandler(beans.getBean(name, MqErrorHandler.class)));
    Assert.isTrue(
        acknowledges || !properties.ackMode.isManual(),
        "the ack mode is "
            + properties.ackMode
            + ", but the method has no Acknowledgment parameter");
  }

  private <T> Optional<T> attribute(String name, String text, Class<T> type) {
    return resolve(text)
        .map(
            value -> {
              try {
                return DefaultConversionService.getSharedInstance()
                    .convert(value.toUpperCase(Locale.ROOT).replace('-', '_'), type);
              } catch (ConversionException e) {
                String allowed =
                    type.isEnum() ? Arrays.toString(type.getEnumConstants()) : type.getSimpleName();
                throw new IllegalArgumentException(
                    name + " is '" + value + "': expected " + allowed, e);
              }
            });
  }

  /** Lists and arrays that an expression gives are joined with commas. */
  private Optional<String> resolve(String text) {
    String filled = beans.resolveEmbeddedValue(text);
    BeanExpressionResolver expressions = beans.getBeanExpressionResolver();
    Object value =
        expressions == null
            ? filled
            : expressions.evaluate(filled, new BeanExpressionContext(beans, null));
    return Optional.ofNullable(
            DefaultConversionService.getSharedInstance().convert(value, String.class))
        .filter(StringUtils::hasText);
  }
}
