package io.pulsemq.spring.listener;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.MqHeaders;
import io.pulsemq.spring.convert.MqMessageConverter;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.MethodParameter;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.SynthesizingMethodParameter;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.converter.MessageConversionException;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.handler.annotation.ValueConstants;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Calls an annotated method. How each argument is made is settled, and checked, at the start. */
final class ListenerMethod implements MqListenerEndpoint.Listener {
  private final Object bean;
  private final Method method;
  private final MqMessageConverter converter;
  private final List<Argument> arguments = new ArrayList<>();
  private final boolean async;
  private boolean hasPayload;

  private interface Argument {
    @Nullable Object of(List<? extends Delivery> deliveries, Acknowledgment acknowledgment);
  }

  private interface Part {
    @Nullable Object of(Delivery delivery);
  }

  ListenerMethod(Object bean, Method declared, boolean batch, MqMessageConverter converter) {
    // A future that is returned would be acknowledged before its work is done.
    Assert.isTrue(
        declared.getReturnType() == void.class,
        "the method must return void: send replies with MqTemplate");
    this.bean = Modifier.isFinal(declared.getModifiers()) ? unwrap(bean, declared) : bean;
    async =
        AopUtils.isAopProxy(this.bean)
            && (AnnotatedElementUtils.hasAnnotation(declared, Async.class)
                || AnnotatedElementUtils.hasAnnotation(declared.getDeclaringClass(), Async.class)
                || AnnotatedElementUtils.hasAnnotation(AopUtils.getTargetClass(bean), Async.class));
    this.converter = converter;
    // Through the proxy, so that @Transactional and its kind apply.
    method = AopUtils.selectInvocableMethod(declared, this.bean.getClass());
    ReflectionUtils.makeAccessible(method);
    for (int i = 0; i < declared.getParameterCount(); i++) {
      MethodParameter parameter = new SynthesizingMethodParameter(declared, i);
      parameter.initParameterNameDiscovery(new DefaultParameterNameDiscoverer());
      Type type =
          GenericTypeResolver.resolveType(
              parameter.getGenericParameterType(), AopUtils.getTargetClass(bean));
      arguments.add(argument(parameter, ResolvableType.forType(type), batch));
    }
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

  @Override
  public void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    try {
      method.invoke(
          bean, arguments.stream().map(each -> each.of(deliveries, acknowledgment)).toArray());
    } catch (InvocationTargetException e) {
      ReflectionUtils.rethrowException(e.getTargetException());
    }
  }

  private Argument argument(MethodParameter parameter, ResolvableType type, boolean batch) {
    if (type.toClass() == Acknowledgment.class) {
      return (deliveries, acknowledgment) -> acknowledgment;
    }
    if (!batch) {
      Part part = part(parameter, type);
      return (deliveries, acknowledgment) -> part.of(deliveries.get(0));
    }
    Assert.isTrue(
        type.toClass() == List.class, "a batch listener's parameters must be lists, not " + type);
    Part part = part(parameter, type.getGeneric());
    return (deliveries, acknowledgment) ->
        deliveries.stream().map(part::of).collect(Collectors.toList());
  }

  private Part part(MethodParameter parameter, ResolvableType type) {
    Header header = parameter.getParameterAnnotation(Header.class);
    if (header != null) {
      String name = header.name().isEmpty() ? parameter.getParameterName() : header.name();
      Assert.notNull(name, "@Header needs a name unless you compile with -parameters");
      return decoding(
          "header '" + name + "'",
          type,
          header.required() && !parameter.isOptional(),
          delivery -> header(delivery, name, header.defaultValue(), type));
    }
    if (parameter.hasParameterAnnotation(Headers.class) || type.toClass() == MessageHeaders.class) {
      return delivery -> new ReceivedHeaders(headers(delivery));
    }
    if (type.toClass() == ConsumerRecord.class) {
      return Delivery::record;
    }
    if (type.toClass() == Message.class) {
      ResolvableType content = type.getGeneric();
      Part payload =
          payload(
              content.resolve() == null ? ResolvableType.forClass(byte[].class) : content, true);
      return delivery ->
          new GenericMessage<>(payload.of(delivery), new ReceivedHeaders(headers(delivery)));
    }
    Assert.isTrue(!hasPayload, "the method has two payload parameters: is a @Header missing?");
    hasPayload = true;
    Payload payload = parameter.getParameterAnnotation(Payload.class);
    Assert.isTrue(
        payload == null || payload.expression().isEmpty(), "@Payload does not support expressions");
    return payload(type, (payload == null || payload.required()) && !parameter.isOptional());
  }

  private Part payload(ResolvableType type, boolean required) {
    if (type.toClass() == Optional.class) {
      Part content = payload(type.getGeneric(), false);
      return delivery -> Optional.ofNullable(content.of(delivery));
    }
    return decoding(
        "the value",
        type,
        required,
        delivery ->
            delivery.record().value() == null
                ? null
                : converter.fromRecord(delivery.record(), type.getType()));
  }

  /** Turns every failure into the one that is not retried, with what, where and why. */
  private static Part decoding(String what, ResolvableType type, boolean required, Part part) {
    return delivery -> {
      try {
        Object value = part.of(delivery);
        Assert.isTrue(value != null || !required, "the value is required but missing");
        return value == null && type.toClass() == Optional.class ? Optional.empty() : value;
      } catch (RuntimeException e) {
        throw new MessageConversionException(
            "cannot read "
                + what
                + " of "
                + delivery.record()
                + " as "
                + type
                + ": "
                + e.getMessage(),
            e);
      }
    };
  }

  private static @Nullable Object header(
      Delivery delivery, String name, String otherwise, ResolvableType type) {
    Object value = headers(delivery).get(name);
    if (value == null && !otherwise.equals(ValueConstants.DEFAULT_NONE)) {
      value = otherwise;
    }
    if (value instanceof byte[] bytes && type.toClass() != byte[].class) {
      value = new String(bytes, UTF_8);
    }
    return value == null
        ? null
        : DefaultConversionService.getSharedInstance()
            .convert(value, new TypeDescriptor(type, null, null));
  }

  private static Map<String, Object> headers(Delivery delivery) {
    ConsumerRecord record = delivery.record();
    Map<String, Object> headers = new HashMap<>();
    record.headers().stream()
        .filter(each -> !each.name().startsWith("mq_"))
        .forEach(each -> headers.put(each.name(), each.value()));
    headers.put(MqHeaders.KEY, record.key());
    headers.put(MqHeaders.RECEIVED_TOPIC, record.topic());
    headers.put(MqHeaders.RECEIVED_PARTITION, record.partition().number());
    headers.put(MqHeaders.RECEIVED_TIMESTAMP, record.timestamp());
    headers.put(MqHeaders.OFFSET, record.offset());
    headers.put(MqHeaders.DELIVERY_ATTEMPT, delivery.attempt());
    return headers;
  }
}
