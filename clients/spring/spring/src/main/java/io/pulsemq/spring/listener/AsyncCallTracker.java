package io.pulsemq.spring.listener;

import io.pulsemq.queue.JobCall;
import io.pulsemq.spring.Acknowledgment;
import java.lang.reflect.Method;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.RejectedExecutionException;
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
 * the bean's proxy as advice that runs on the executor's thread, and recognizes a call by
 * its {@link Acknowledgment}.
 */
final class AsyncCallTracker implements MqListenerEndpoint.Listener, MethodInterceptor {
  private final MqListenerEndpoint.Listener listener;

  /** The keys are weak, because an executor may discard a call without running it. */
  private final Map<Acknowledgment, AsyncCall> submitted =
      Collections.synchronizedMap(new WeakHashMap<>());

  private AsyncCallTracker(MqListenerEndpoint.Listener listener) {
    this.listener = listener;
  }

  /** Wraps the listener if its method is {@code @Async}, and otherwise returns it unchanged. */
  static MqListenerEndpoint.Listener track(
      ListenerMethod target, MqListenerEndpoint.Listener listener) {
    var tracker = new AsyncCallTracker(listener);
    boolean async = target.isAsync() && target.takesAcknowledgment();
    return async && advise(target.getBean(), target.getMethod(), tracker) ? tracker : listener;
  }

  /** Sets the flag on the executor's thread while an {@code @Async} method runs. */
  static void markThreads(ListenerMethod target, ThreadLocal<Boolean> flag) {
    if (target.usesExecutor()) {
      advise(
          target.getBean(),
          target.getMethod(),
          invocation -> {
            flag.set(true);
            try {
              return invocation.proceed();
            } finally {
              flag.remove();
            }
          });
    }
  }

  private static boolean advise(@Nullable Object bean, Method method, MethodInterceptor advice) {
    if (!(bean instanceof Advised proxy)) {
      return false;
    }
    Advisor[] advisors = proxy.getAdvisors();
    for (int i = 0; i < advisors.length; i++) {
      if (advisors[i].getAdvice() instanceof AsyncExecutionInterceptor && !proxy.isFrozen()) {
        var advisor = new NameMatchMethodPointcutAdvisor(advice);
        advisor.setMappedName(method.getName());
        proxy.addAdvisor(i + 1, advisor);
        return true;
      }
    }
    return advise(AopProxyUtils.getSingletonTarget(bean), method, advice);
  }

  @Override
  public void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    var call = new AsyncCall(OpenDelivery.jobs(deliveries));
    submitted.put(acknowledgment, call);
    try {
      listener.onDeliveries(deliveries, acknowledgment);
    } catch (Exception | Error e) {
      submitted.remove(acknowledgment);
      // A full executor is not the job's fault, so the job is released without using an attempt.
      boolean full = e instanceof RejectedExecutionException && deliveries.get(0).isQueue();
      if (!full || !call.cancel()) {
        throw e;
      }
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
          return call.started.complete(true) ? JobCall.run(call.jobs, invocation::proceed) : null;
        } catch (Exception | Error e) {
          call.failed.complete(e);
          throw e;
        } finally {
          call.ended.complete(null);
        }
      }
    }
    return invocation.proceed();
  }
}
