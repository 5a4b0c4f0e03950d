package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.interceptor.AsyncExecutionInterceptor;
import org.springframework.aop.support.NameMatchMethodPointcutAdvisor;

/**
 * Tells the container when the calls of an {@code @Async} listener start and end. It adds itself to
 * the bean's proxy as the first advice that runs on the executor's thread, and recognizes a call by
 * its {@link Acknowledgment}.
 */
final class AsyncCallTracker implements MqListenerEndpoint.Listener, MethodInterceptor {
  private final MqListenerEndpoint.Listener listener;
  private final Map<Acknowledgment, AsyncCall> submitted = new ConcurrentHashMap<>();

  private AsyncCallTracker(MqListenerEndpoint.Listener listener) {
    this.listener = listener;
  }

  /** Wraps the listener if its method is {@code @Async}, and otherwise returns it unchanged. */
  static MqListenerEndpoint.Listener track(
      ListenerMethod target, MqListenerEndpoint.Listener listener) {
    var tracker = new AsyncCallTracker(listener);
    boolean async = target.isAsync() && target.takesAcknowledgment();
    return async && tracker.advise(target.getBean(), target.getMethod()) ? tracker : listener;
  }

  private boolean advise(@Nullable Object bean, Method method) {
    if (!(bean instanceof Advised proxy)) {
      return false;
    }
    Advisor[] advisors = proxy.getAdvisors();
    for (int i = 0; i < advisors.length; i++) {
      if (advisors[i].getAdvice() instanceof AsyncExecutionInterceptor && !proxy.isFrozen()) {
        var advisor = new NameMatchMethodPointcutAdvisor(this);
        advisor.setMappedName(method.getName());
        proxy.addAdvisor(i + 1, advisor);
        return true;
      }
    }
    return advise(AopProxyUtils.getSingletonTarget(bean), method);
  }

  @Override
  public void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    var call = new AsyncCall();
    submitted.put(acknowledgment, call);
    try {
      listener.onDeliveries(deliveries, acknowledgment);
    } catch (Exception | Error e) {
      submitted.remove(acknowledgment);
      throw e;
    }
    for (Delivery delivery : deliveries) {
      if (delivery instanceof OpenDelivery open) {
        open.asyncCall = call;
      }
    }
  }

  @Override
  public @Nullable Object invoke(MethodInvocation invocation) throws Throwable {
    for (Object argument : invocation.getArguments()) {
      AsyncCall call = argument instanceof Acknowledgment ack ? submitted.remove(ack) : null;
      if (call != null) {
        try {
          return call.started.complete(null) ? invocation.proceed() : null;
        } finally {
          call.ended.complete(null);
        }
      }
    }
    return invocation.proceed();
  }
}
