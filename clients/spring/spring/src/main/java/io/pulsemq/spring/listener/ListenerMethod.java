package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolverComposite;
import org.springframework.messaging.handler.invocation.InvocableHandlerMethod;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** An annotated listener method. Its parameters are checked at startup. */
final class ListenerMethod extends InvocableHandlerMethod {
  private static final boolean COROUTINES =
      ClassUtils.isPresent("kotlinx.coroutines.BuildersKt", ListenerMethod.class.getClassLoader());

  private final Object target;
  private final Method method;
  private final boolean async;
  private final @Nullable KotlinFunction kotlin;
  private final ResolvableType returnType;
  private final Class<?> payloadClass;
  private final boolean acknowledgesAsynchronously;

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
    boolean suspends = KotlinDetector.isSuspendingFunction(declared);
    kotlin =
        KotlinDetector.isKotlinReflectPresent()
                && KotlinDetector.isKotlinType(method.getDeclaringClass())
            ? KotlinFunction.of(method)
            : null;
    Assert.isTrue(
        !suspends || (kotlin != null && COROUTINES),
        "a suspend function needs the kotlin-reflect and kotlinx-coroutines-core dependencies");
    returnType = returnType(declared, AopUtils.getTargetClass(bean));
    UnsupportedTypes.checkResult(resultType().toClass());
    Assert.isTrue(
        !async
            || declared.getReturnType() == void.class
            || Future.class.isAssignableFrom(declared.getReturnType()),
        "with @Async, the method must return void or a CompletableFuture, and must not suspend");
    acknowledgesAsynchronously = takesAcknowledgment() && (suspends || returnsFuture());
    var resolvers = new HandlerMethodArgumentResolverComposite().addResolvers(custom);
    for (var parameter : getMethodParameters()) {
      if (!resolvers.supportsParameter(parameter)) {
        int index = parameter.getParameterIndex();
        builtIn.add(parameter, kotlin == null ? null : kotlin.valueClass(index));
      }
    }
    setMessageMethodArgumentResolvers(resolvers.addResolver(builtIn));
    payloadClass = builtIn.payloadClass();
  }

  private static ResolvableType returnType(Method method, Class<?> beanClass) {
    if (!KotlinDetector.isSuspendingFunction(method)) {
      return ResolvableType.forMethodReturnType(method, beanClass);
    }
    return ResolvableType.forMethodParameter(method, method.getParameterCount() - 1, beanClass)
        .getGeneric();
  }

  /** A subclass proxy cannot forward a final method, which would see the proxy's null fields. */
  private static Object unwrap(Object bean, Method method) {
    if (!AopUtils.isCglibProxy(bean)) {
      return bean;
    }
    MqListenerContainer.LOG.warn(
        "listener method "
            + ClassUtils.getQualifiedMethodName(method)
            + " is final, so its bean's advice does not apply to it: remove final");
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

  /** Returns whether the method is {@code @Async}. */
  boolean usesExecutor() {
    return async;
  }

  /** Returns whether a call returns before the method has run. */
  boolean isAsync() {
    return async && !returnsFuture();
  }

  /** Returns whether the method returns a future or a {@code Mono}. */
  boolean returnsFuture() {
    return AsyncResults.isAsync(returnType.toClass());
  }

  /** Returns the type of what {@link #call} returns. */
  ResolvableType resultType() {
    return AsyncResults.valueType(returnType);
  }

  boolean hasResult() {
    Class<?> type = resultType().toClass();
    return type != void.class && !(type == Void.class && returnsFuture()) && !isUnit(type);
  }

  private static boolean isUnit(Class<?> type) {
    return type.getName().equals("kotlin.Unit");
  }

  /** Returns the class of the payload parameter, or {@code Object} if there is none. */
  Class<?> payloadClass() {
    return payloadClass;
  }

  boolean takesAcknowledgment() {
    return List.of(method.getParameterTypes()).contains(Acknowledgment.class);
  }

  /** Calls the method, and waits for its result if that is asynchronous. */
  @Nullable Object call(
      List<? extends Delivery> deliveries, Acknowledgment acknowledgment, boolean batch)
      throws Exception {
    if (acknowledgesAsynchronously && !deliveries.get(0).isQueue()) {
      try (var shared = new AsyncAcknowledgment(acknowledgment)) {
        return invoke(new ListenerCall(deliveries, shared, batch));
      }
    }
    return invoke(new ListenerCall(deliveries, acknowledgment, batch));
  }

  /** Replaces Spring's version, whose error messages quote the arguments. */
  @Override
  protected @Nullable Object doInvoke(@Nullable Object... arguments) throws Exception {
    try {
      Object result =
          AsyncResults.await(
              kotlin == null ? method.invoke(target, arguments) : kotlin.invoke(target, arguments));
      return result == null || isUnit(result.getClass()) ? null : result;
    } catch (InvocationTargetException e) {
      ReflectionUtils.rethrowException(e.getTargetException());
      throw e;
    }
  }
}
