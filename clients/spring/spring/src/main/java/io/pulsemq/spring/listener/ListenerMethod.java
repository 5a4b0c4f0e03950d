package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolverComposite;
import org.springframework.messaging.handler.invocation.InvocableHandlerMethod;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** An annotated listener method. Its parameters are checked at startup. */
final class ListenerMethod extends InvocableHandlerMethod {
  private final Object target;
  private final Method method;
  private final boolean async;

  ListenerMethod(
      Object bean,
      Method declared,
      List<HandlerMethodArgumentResolver> custom,
      ListenerArguments builtIn) {
    super(bean, declared);
    target = Modifier.isFinal(declared.getModifiers()) ? unwrap(bean, declared) : bean;
    async =
        AopUtils.isAopProxy(target)
            && (AnnotatedElementUtils.hasAnnotation(declared, Async.class)
                || AnnotatedElementUtils.hasAnnotation(declared.getDeclaringClass(), Async.class)
                || AnnotatedElementUtils.hasAnnotation(AopUtils.getTargetClass(bean), Async.class));
    // Calls go through the proxy, so that @Transactional and other advice apply.
    method = AopUtils.selectInvocableMethod(declared, target.getClass());
    ReflectionUtils.makeAccessible(method);
    var resolvers = new HandlerMethodArgumentResolverComposite().addResolvers(custom);
    for (var parameter : getMethodParameters()) {
      if (!resolvers.supportsParameter(parameter)) {
        builtIn.add(parameter);
      }
    }
    setMessageMethodArgumentResolvers(resolvers.addResolver(builtIn));
  }

  /** A subclass proxy cannot forward a final method, which would see the proxy's null fields. */
  private static Object unwrap(Object bean, Method method) {
    if (!AopUtils.isCglibProxy(bean)) {
      return bean;
    }
    MqListenerContainer.LOG.warn(
        "listener method "
            + ClassUtils.getQualifiedMethodName(method)
            + " is final, so @Transactional and other advice do not apply to it: remove final");
    Object target = bean;
    while (AopUtils.isCglibProxy(target)) {
      Object inner = AopProxyUtils.getSingletonTarget(target);
      if (inner == null) {
        break;
      }
      target = inner;
    }
    return target;
  }

  /** Returns whether a call returns before the method has run. */
  boolean isAsync() {
    return async;
  }

  boolean takesAcknowledgment() {
    return List.of(method.getParameterTypes()).contains(Acknowledgment.class);
  }

  @Nullable Object call(
      List<? extends Delivery> deliveries, Acknowledgment acknowledgment, boolean batch)
      throws Exception {
    return invoke(new ListenerCall(deliveries, acknowledgment, batch));
  }

  /** Replaces Spring's version, whose error messages quote the arguments. */
  @Override
  protected @Nullable Object doInvoke(@Nullable Object... arguments) throws Exception {
    try {
      return method.invoke(target, arguments);
    } catch (InvocationTargetException e) {
      ReflectionUtils.rethrowException(e.getTargetException());
      throw e;
    }
  }
}
