package io.pulsemq.spring.listener;

import io.pulsemq.spring.AckMode;
import io.pulsemq.spring.EnableMq;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import java.lang.reflect.Method;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.BeanInitializationException;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.util.Assert;
import org.springframework.validation.Validator;

/** Finds {@link MqListener} methods and registers a container for each one. */
public class MqListenerAnnotationBeanPostProcessor
    implements BeanPostProcessor, SmartInitializingSingleton {
  private final ConfigurableBeanFactory beans;
  private final Queue<Runnable> deferred = new ConcurrentLinkedQueue<>();
  private final Map<String, Integer> defaultIds = new ConcurrentHashMap<>();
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
    // The order is fixed, so that overloads get the same IDs at every start.
    listenersOf(AopProxyUtils.ultimateTargetClass(bean)).entrySet().stream()
        .sorted(Comparator.comparing(each -> each.getKey().toGenericString()))
        .forEach(each -> deferred.add(() -> register(bean, name, each.getKey(), each.getValue())));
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
    var attributes = new ListenerAttributes(beans, bean);
    try {
      var factory =
          beans.getBean(
              attributes.resolve(listener.containerFactory()).orElse(""),
              MqListenerContainerFactory.class);
      ContainerProperties defaults = factory.getContainerProperties();
      var arguments =
          new ListenerArguments(
              AopUtils.getTargetClass(bean),
              listener.batch(),
              factory.converter,
              () -> orBean(defaults.validator, Validator.class));
      var target = new ListenerMethod(bean, method, defaults.argumentResolvers, arguments);
      MqListenerContainer container =
          factory.createContainer(
              new MqListenerEndpoint(
                  attributes.resolve(listener.id()).orElseGet(() -> defaultId(name)),
                  attributes.resolve(listener.group()).orElse(defaults.group),
                  attributes.names(listener.topic()),
                  attributes.resolve(listener.topicPattern()).orElse(""),
                  listener.queue(),
                  listener.batch(),
                  callback(target, listener.batch(), attributes, defaults)));
      override(
          container.getContainerProperties(), listener, attributes, target.takesAcknowledgment());
      Assert.isTrue(
          !target.isAsync() || container.getContainerProperties().ackMode.isManual(),
          "with @Async, a message would be acknowledged before the method runs: "
              + "set concurrency instead, or take an Acknowledgment and use a manual ack mode");
      beans.getBean(MqListenerRegistry.class).register(container);
    } catch (IllegalArgumentException | BeansException e) {
      throw new BeanInitializationException("@MqListener on " + name + ": " + e.getMessage(), e);
    }
  }

  private String defaultId(String name) {
    int count = defaultIds.merge(name, 1, Integer::sum);
    return count == 1 ? name : name + "-" + count;
  }

  private <T> @Nullable T orBean(@Nullable T configured, Class<T> type) {
    return configured != null ? configured : beans.getBeanProvider(type).getIfUnique();
  }

  private MqListenerEndpoint.Listener callback(
      ListenerMethod target,
      boolean batch,
      ListenerAttributes attributes,
      ContainerProperties defaults) {
    Class<?> result = target.getMethod().getReturnType();
    if (result == void.class) {
      return AsyncCallTracker.track(
          target, (deliveries, acknowledgment) -> target.call(deliveries, acknowledgment, batch));
    }
    // The message would be acknowledged before the work is done.
    Assert.isTrue(
        !Future.class.isAssignableFrom(result)
            && !CompletionStage.class.isAssignableFrom(result)
            && ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) == null,
        "the method must not return a future or a publisher: set concurrency instead");
    SendTo sendTo = target.getMethodAnnotation(SendTo.class);
    if (sendTo == null) {
      sendTo = AnnotatedElementUtils.findMergedAnnotation(target.getBeanType(), SendTo.class);
    }
    Assert.notNull(sendTo, "the method must return void, or have @SendTo");
    List<String> topics = attributes.names(sendTo.value());
    Assert.notEmpty(topics, "@SendTo must list the topics that results and replies may go to");
    Assert.isTrue(
        !batch && !target.takesAcknowledgment(),
        "@SendTo cannot be combined with a batch or an Acknowledgment: use MqTemplate instead");
    MqTemplate template = orBean(defaults.replyTemplate, MqTemplate.class);
    Assert.notNull(
        template, "@SendTo needs one MqTemplate bean, or ContainerProperties.setReplyTemplate");
    return new SendToListener(target, topics, template);
  }

  private void override(
      ContainerProperties properties,
      MqListener listener,
      ListenerAttributes attributes,
      boolean acknowledges) {
    if (acknowledges && !properties.ackMode.isManual()) {
      properties.setAckMode(AckMode.MANUAL);
    }
    attributes
        .attribute("ackMode", listener.ackMode(), AckMode.class)
        .ifPresent(properties::setAckMode);
    attributes
        .attribute("concurrency", listener.concurrency(), Integer.class)
        .ifPresent(properties::setConcurrency);
    attributes
        .attribute("autoStartup", listener.autoStartup(), Boolean.class)
        .ifPresent(properties::setAutoStartup);
    attributes
        .resolve(listener.errorHandler())
        .ifPresent(name -> properties.setErrorHandler(beans.getBean(name, MqErrorHandler.class)));
    Assert.isTrue(
        acknowledges || !properties.ackMode.isManual(),
        "the ack mode is "
            + properties.ackMode
            + ", but the method has no Acknowledgment parameter");
  }
}
