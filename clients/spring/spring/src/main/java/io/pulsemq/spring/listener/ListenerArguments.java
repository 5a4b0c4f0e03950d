package io.pulsemq.spring.listener;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.ReceivedTypes;
import java.lang.reflect.Type;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.MethodParameter;
import org.springframework.core.ResolvableType;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.converter.MessageConversionException;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.handler.annotation.ValueConstants;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.util.Assert;
import org.springframework.validation.Validator;

/**
 * The built-in argument resolver for one listener method. It replaces Spring's payload and header
 * resolvers, which do not support batches, treat an empty value as a missing one, and quote
 * payloads in their errors.
 */
final class ListenerArguments implements HandlerMethodArgumentResolver {
  private final Class<?> beanClass;
  private final boolean batch;
  private final MqMessageConverter converter;
  private final Supplier<@Nullable Validator> validator;
  private final Map<Integer, Argument> arguments = new HashMap<>();

  /** The Kotlin value classes of the parameters that have the underlying type on the JVM. */
  private final Map<MethodParameter, ValueClass> unboxed = new HashMap<>();

  private boolean hasPayload;
  private Class<?> payloadClass = Object.class;

  private interface Argument {
    @Nullable Object of(List<? extends Delivery> deliveries, Acknowledgment acknowledgment);
  }

  private interface Part {
    @Nullable Object of(Delivery delivery);
  }

  ListenerArguments(
      Class<?> beanClass,
      boolean batch,
      MqMessageConverter converter,
      Supplier<@Nullable Validator> validator) {
    this.beanClass = beanClass;
    this.batch = batch;
    this.converter = converter;
    this.validator = validator;
  }

  /** Decides how to resolve a parameter, and throws if it is invalid. */
  void add(MethodParameter parameter, @Nullable ValueClass valueClass) {
    if (parameter.getParameterType().getName().equals("kotlin.coroutines.Continuation")) {
      // KotlinFunction supplies it.
      arguments.put(parameter.getParameterIndex(), (deliveries, acknowledgment) -> null);
      return;
    }
    if (!batch && valueClass != null && valueClass.type() != parameter.getParameterType()) {
      unboxed.put(parameter, valueClass);
    }
    parameter.initParameterNameDiscovery(new DefaultParameterNameDiscoverer());
    Type type = GenericTypeResolver.resolveType(parameter.getGenericParameterType(), beanClass);
    arguments.put(parameter.getParameterIndex(), argument(parameter, ResolvableType.forType(type)));
  }

  Class<?> payloadClass() {
    return payloadClass;
  }

  @Override
  public boolean supportsParameter(MethodParameter parameter) {
    return arguments.containsKey(parameter.getParameterIndex());
  }

  @Override
  public @Nullable Object resolveArgument(MethodParameter parameter, Message<?> message) {
    var call = (ListenerCall) message;
    return arguments
        .get(parameter.getParameterIndex())
        .of(call.deliveries(), call.acknowledgment());
  }

  private Argument argument(MethodParameter parameter, ResolvableType type) {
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
      KafkaHeaderNames.check(header, parameter);
      String name = header.name().isEmpty() ? parameter.getParameterName() : header.name();
      Assert.notNull(name, "@Header needs a name unless you compile with -parameters");
      return decoding(
          "header '" + name + "'",
          type,
          header.required() && !parameter.isOptional(),
          headerPart(parameter, name, header.defaultValue(), type));
    }
    if (parameter.hasParameterAnnotation(Headers.class) || type.toClass() == MessageHeaders.class) {
      Assert.isTrue(
          type.toClass().isAssignableFrom(MessageHeaders.class),
          "a @Headers parameter must be a Map or MessageHeaders, not " + type);
      return delivery -> new ReceivedHeaders(ReceivedHeaders.of(delivery));
    }
    if (type.toClass() == ConsumerRecord.class) {
      return Delivery::record;
    }
    if (type.toClass() == Message.class) {
      ResolvableType content = type.getGeneric();
      Part payload =
          payload(
              parameter,
              content.resolve() == null ? ResolvableType.forClass(byte[].class) : content,
              true);
      return delivery ->
          new GenericMessage<>(
              payload.of(delivery), new ReceivedHeaders(ReceivedHeaders.of(delivery)));
    }
    UnsupportedTypes.checkPayload(type, converter);
    Assert.isTrue(!hasPayload, "the method has two payload parameters: is a @Header missing?");
    hasPayload = true;
    Payload payload = parameter.getParameterAnnotation(Payload.class);
    Assert.isTrue(
        payload == null || payload.expression().isEmpty(), "@Payload does not support expressions");
    return payload(
        parameter, type, (payload == null || payload.required()) && !parameter.isOptional());
  }

  private Part payload(MethodParameter parameter, ResolvableType type, boolean required) {
    if (type.toClass() == Optional.class) {
      Part content = payload(parameter, type.getGeneric(), false);
      return delivery -> Optional.ofNullable(content.of(delivery));
    }
    ValueClass valueClass = unboxed.get(parameter);
    if (payloadClass == Object.class || payloadClass == byte[].class) {
      payloadClass = valueClass == null ? type.toClass() : valueClass.type();
    }
    UnaryOperator<Object> validate = PayloadValidation.of(parameter, validator);
    return decoding(
        "the value",
        type,
        required,
        delivery ->
            delivery.record().value() == null
                ? null
                : validate.apply(read(delivery.record(), type, valueClass)));
  }

  private @Nullable Object read(
      ConsumerRecord record, ResolvableType type, @Nullable ValueClass valueClass) {
    Object value = converter.fromRecord(record, type.getType());
    if (value != null) {
      ReceivedTypes.remember(record, value.getClass());
    }
    if (valueClass == null) {
      return value;
    }
    // A String is sent as plain text, but a value class that wraps one is sent as a JSON string.
    if (value instanceof String text && text.startsWith("\"") && text.endsWith("\"")) {
      value = converter.fromRecord(record, CharSequence.class);
    }
    return valueClass.validate(value);
  }

  private Part headerPart(
      MethodParameter parameter, String name, String otherwise, ResolvableType type) {
    ValueClass valueClass = unboxed.get(parameter);
    if (valueClass != null) {
      return delivery -> valueClass.validate(header(delivery, name, otherwise, type));
    }
    ValueClass boxed = ValueClass.of(type.toClass());
    if (boxed != null) {
      return delivery ->
          boxed.box(boxed.validate(header(delivery, name, otherwise, boxed.underlyingType())));
    }
    return delivery -> header(delivery, name, otherwise, type);
  }

  /** Turns every failure into a conversion failure, which is not retried. */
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
    Object value = ReceivedHeaders.of(delivery).get(name);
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
}
