package io.pulsemq.spring.listener;

import io.pulsemq.spring.EnableMq;
import io.pulsemq.spring.MqHandler;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.convert.ReceivedTypes;
import java.lang.annotation.Annotation;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.BeanInitializationException;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.util.Assert;
import org.springframework.validation.Validator;

/** Registers a container for each {@link MqListener}, and stops it when its bean is destroyed. */
public class MqListenerAnnotationBeanPostProcessor
    implements DestructionAwareBeanPostProcessor,
        SmartInitializingSingleton,
        ApplicationListener<ApplicationEvent> {
  private static final String REFRESH_EVENT =
      "org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent";

  private final ConfigurableBeanFactory beans;
  private final Queue<Runnable> deferred = new ConcurrentLinkedQueue<>();
  private final ListenerBeans instances;
  private final Set<Class<?>> plainClasses = ConcurrentHashMap.newKeySet();
  private volatile boolean ready;

  /** One annotation, with the method that it is on or the handlers of its class. */
  private record Declaration(
      String name, MqListener listener, List<Method> methods, boolean onClass) {}

  /** Creates the post-processor. {@link EnableMq} imports it. */
  public MqListenerAnnotationBeanPostProcessor(ConfigurableBeanFactory beans) {
    this.beans = beans;
    instances = new ListenerBeans(beans);
  }

  /** Returns the listener methods that a class declares or inherits. */
  public static Map<Method, MqListener> listenersOf(Class<?> type) {
    return methodsOf(type, MqListener.class);
  }

  /** Returns whether a class is a listener or has listener methods. */
  public static boolean hasListeners(Class<?> type) {
    return AnnotatedElementUtils.hasAnnotation(type, MqListener.class)
        || !listenersOf(type).isEmpty();
  }

  /** The order is fixed, so that overloads get the same IDs at every start. */
  private static <A extends Annotation> Map<Method, A> methodsOf(Class<?> type, Class<A> kind) {
    Map<Method, A> methods = new TreeMap<>(Comparator.comparing(Method::toGenericString));
    if (AnnotationUtils.isCandidateClass(type, kind)) {
      MethodIntrospector.MetadataLookup<A> lookup =
          method -> AnnotatedElementUtils.findMergedAnnotation(method, kind);
      methods.putAll(MethodIntrospector.selectMethods(type, lookup));
    }
    return methods;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    Class<?> type = AopProxyUtils.ultimateTargetClass(bean);
    if (plainClasses.contains(type)) {
      return bean;
    }
    MqListener onClass = AnnotatedElementUtils.findMergedAnnotation(type, MqListener.class);
    List<Method> handlers = List.copyOf(methodsOf(type, MqHandler.class).keySet());
    Map<Method, MqListener> listeners = listenersOf(type);
    if ((onClass == null) != handlers.isEmpty()) {
      throw new BeanInitializationException(
          name + " must have both @MqListener on its class and @MqHandler methods, or neither");
    }
    if (onClass == null && listeners.isEmpty()) {
      plainClasses.add(type);
      return bean;
    }
    List<Declaration> declarations = new ArrayList<>();
    if (onClass != null) {
      declarations.add(new Declaration(name, onClass, handlers, true));
    }
    listeners.forEach(
        (method, listener) ->
            declarations.add(
                new Declaration(name + "." + method.getName(), listener, List.of(method), false)));
    ListenerBeans.Instance instance = instances.created(bean, name);
    Runnable registration = () -> declarations.forEach(each -> register(bean, instance, each));
    // Factories and handlers are looked up later: they may depend on the listener's bean.
    deferred.add(registration);
    if (ready) {
      afterSingletonsInstantiated();
    }
    return bean;
  }

  @Override
  public boolean requiresDestruction(Object bean) {
    return instances.contains(bean);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    instances.destroyed(bean);
  }

  @Override
  public void onApplicationEvent(ApplicationEvent event) {
    if (event.getClass().getName().equals(REFRESH_EVENT)) {
      instances.recreateRefreshed();
    }
  }

  @Override
  public void afterSingletonsInstantiated() {
    ready = true;
    for (Runnable next = deferred.poll(); next != null; next = deferred.poll()) {
      next.run();
    }
  }

  private void register(Object bean, ListenerBeans.Instance instance, Declaration declaration) {
    if (instance.isDestroyed()) {
      return;
    }
    try {
      instance.register(
          createContainer(bean, instance, declaration), beans.getBean(MqListenerRegistry.class));
    } catch (RuntimeException e) {
      // Spring does not destroy a bean that failed to initialize.
      instances.destroyed(bean);
      if (e instanceof IllegalArgumentException || e instanceof BeansException) {
        throw new BeanInitializationException(
            "@MqListener on " + declaration.name + ": " + e.getMessage(), e);
      }
      throw e;
    }
  }

  private MqListenerContainer createContainer(
      Object bean, ListenerBeans.Instance instance, Declaration declaration) {
    MqListener listener = declaration.listener;
    var attributes = new ListenerAttributes(beans, bean);
    var factory =
        beans.getBean(
            attributes.resolve(listener.containerFactory()).orElse(""),
            MqListenerContainerFactory.class);
    ContainerProperties defaults = factory.getContainerProperties();
    List<ListenerMethod> targets = new ArrayList<>();
    MqListenerEndpoint.Listener callback;
    if (declaration.onClass) {
      Assert.isTrue(!listener.batch(), "@MqHandler methods cannot take batches: remove batch");
      for (Method method : declaration.methods) {
        targets.add(inHandler(method, () -> target(bean, method, false, factory)));
      }
      List<String> headers = attributes.names(listener.typeHeader());
      callback =
          new TypeRouter(
              targets.stream().map(each -> handler(each, targets, attributes, defaults)).toList(),
              headers.isEmpty() ? ReceivedTypes.HEADERS : headers,
              factory.converter);
    } else {
      Assert.isTrue(listener.typeHeader().isEmpty(), "typeHeader needs @MqListener on a class");
      targets.add(target(bean, declaration.methods.get(0), listener.batch(), factory));
      callback = callback(targets.get(0), listener.batch(), attributes, defaults);
    }
    MqListenerContainer container =
        factory.createContainer(
            new MqListenerEndpoint(
                attributes
                    .resolve(listener.id())
                    .orElseGet(() -> instance.defaultId(declaration.name)),
                attributes.resolve(listener.group()).orElse(defaults.group),
                attributes.names(listener.topic()),
                attributes.resolve(listener.topicPattern()).orElse(""),
                listener.queue(),
                listener.batch(),
                callback));
    new ListenerSettings(listener, attributes, container).apply(beans, targets);
    targets.forEach(target -> AsyncCallTracker.markThreads(target, container.inAsyncCall));
    targets.stream()
        .filter(target -> target.hasResult() && sendTo(target) != null)
        .forEach(target -> factory.addResponder(container.getEndpoint().topics(), target));
    return container;
  }

  private static @Nullable SendTo sendTo(ListenerMethod target) {
    SendTo onMethod = target.getMethodAnnotation(SendTo.class);
    return onMethod != null
        ? onMethod
        : AnnotatedElementUtils.findMergedAnnotation(target.getBeanType(), SendTo.class);
  }

  private ListenerMethod target(
      Object bean, Method method, boolean batch, MqListenerContainerFactory factory) {
    TransactionalCheck.run(beans, bean, method);
    ContainerProperties defaults = factory.getContainerProperties();
    var arguments =
        new ListenerArguments(
            AopUtils.getTargetClass(bean),
            batch,
            factory.converter,
            () -> orBean(defaults.validator, Validator.class));
    return new ListenerMethod(bean, method, defaults.argumentResolvers, arguments);
  }

  private TypeRouter.Handler handler(
      ListenerMethod target,
      List<ListenerMethod> all,
      ListenerAttributes attributes,
      ContainerProperties defaults) {
    Method method = target.getMethod();
    MqHandler handler = AnnotatedElementUtils.findMergedAnnotation(method, MqHandler.class);
    var callback = inHandler(method, () -> callback(target, false, attributes, defaults));
    // One handler with an Acknowledgment puts the whole container in a manual ack mode.
    boolean acknowledge =
        !target.takesAcknowledgment() && all.stream().anyMatch(ListenerMethod::takesAcknowledgment);
    return new TypeRouter.Handler(
        signature(method),
        target.payloadClass(),
        attributes.names(handler.type()),
        handler.isDefault(),
        (deliveries, acknowledgment) -> {
          callback.onDeliveries(deliveries, acknowledgment);
          if (acknowledge) {
            Dispatcher.acknowledgeOnSuccess(acknowledgment);
          }
        });
  }

  /** Adds the handler's name to a startup error. */
  private static <T> T inHandler(Method method, Supplier<T> step) {
    try {
      return step.get();
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(signature(method) + ": " + e.getMessage(), e);
    }
  }

  private static String signature(Method method) {
    return Stream.of(method.getParameterTypes())
        .map(Class::getSimpleName)
        .collect(Collectors.joining(", ", method.getName() + "(", ")"));
  }

  private <T> @Nullable T orBean(@Nullable T configured, Class<T> type) {
    return configured != null ? configured : beans.getBeanProvider(type).getIfUnique();
  }

  private MqListenerEndpoint.Listener callback(
      ListenerMethod target,
      boolean batch,
      ListenerAttributes attributes,
      ContainerProperties defaults) {
    SendTo sendTo = sendTo(target);
    if (!target.hasResult() || (sendTo == null && target.returnsFuture())) {
      Assert.isTrue(
          !ListenerResults.containsMessages(target.resultType()),
          "the messages that the method returns would never be sent: add @SendTo");
      return AsyncCallTracker.track(
          target, (deliveries, acknowledgment) -> target.call(deliveries, acknowledgment, batch));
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
}
