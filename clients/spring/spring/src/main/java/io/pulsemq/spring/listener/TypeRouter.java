package io.pulsemq.spring.listener;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.MqHandler;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.TypeNames;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.messaging.converter.MessageConversionException;
import org.springframework.util.Assert;

/** The listener of a class with {@link MqHandler} methods. It picks a handler by type name. */
final class TypeRouter implements MqListenerEndpoint.Listener {
  private final List<String> headers;
  private final MqMessageConverter converter;
  private final Map<String, Route> routes = new TreeMap<>();
  private final Set<JsonTypeInfo> typeInfos = new LinkedHashSet<>();
  private final @Nullable Handler fallback;

  /** A handler method. Its names are those in the annotation, and are usually empty. */
  record Handler(
      String method,
      Class<?> payload,
      List<String> names,
      boolean isDefault,
      MqListenerEndpoint.Listener listener) {}

  private record Route(Handler handler, @Nullable JsonTypeInfo typeInfo) {}

  TypeRouter(List<Handler> handlers, List<String> headers, MqMessageConverter converter) {
    this.headers = headers;
    this.converter = converter;
    List<Handler> defaults = handlers.stream().filter(Handler::isDefault).toList();
    Assert.isTrue(
        defaults.size() <= 1,
        "only one handler can be the default: " + defaults.stream().map(Handler::method).toList());
    fallback = defaults.isEmpty() ? null : defaults.get(0);
    handlers.forEach(handler -> add(handler, handlers));
  }

  private void add(Handler handler, List<Handler> all) {
    JsonTypeInfo typeInfo = AnnotationUtils.findAnnotation(handler.payload, JsonTypeInfo.class);
    if (typeInfo != null && typeInfo.use() == JsonTypeInfo.Id.NONE) {
      typeInfo = null;
    }
    List<String> names = handler.names;
    if (names.isEmpty() && !handler.isDefault) {
      Assert.isTrue(
          !TypeNames.of(handler.payload).isEmpty() && (typeInfo == null || usesNames(typeInfo)),
          "the payload of " + handler.method + " has no type name: set type or isDefault");
      names =
          (typeInfo == null ? Stream.<Class<?>>of(handler.payload) : withSubtypes(handler.payload))
              .filter(type -> all.stream().noneMatch(other -> isCloser(other, handler, type)))
              .flatMap(type -> TypeNames.of(type).stream())
              .toList();
    }
    for (String name : names) {
      Route other = routes.put(name, new Route(handler, typeInfo));
      Assert.isTrue(
          other == null || other.handler == handler,
          () ->
              "%s and %s both handle the type '%s': set type on each @MqHandler"
                  .formatted(other.handler.method, handler.method, name));
    }
    if (typeInfo != null) {
      typeInfos.add(typeInfo);
    }
  }

  private static boolean usesNames(JsonTypeInfo typeInfo) {
    return List.of(JsonTypeInfo.Id.NAME, JsonTypeInfo.Id.SIMPLE_NAME, JsonTypeInfo.Id.CLASS)
        .contains(typeInfo.use());
  }

  /** Returns whether the other handler is a more specific match for the type. */
  private static boolean isCloser(Handler other, Handler handler, Class<?> type) {
    return other.payload != handler.payload
        && handler.payload.isAssignableFrom(other.payload)
        && other.payload.isAssignableFrom(type);
  }

  private static Stream<Class<?>> withSubtypes(Class<?> type) {
    Stream<Class<?>> listed =
        Stream.ofNullable(AnnotationUtils.findAnnotation(type, JsonSubTypes.class))
            .flatMap(subtypes -> Stream.of(subtypes.value()))
            .map(JsonSubTypes.Type::value);
    Stream<Class<?>> permitted =
        type.isSealed() ? Stream.of(type.getPermittedSubclasses()) : Stream.empty();
    return Stream.concat(
        Stream.of(type),
        Stream.concat(listed, permitted)
            .filter(subtype -> subtype != type && type.isAssignableFrom(subtype))
            .flatMap(TypeRouter::withSubtypes));
  }

  @Override
  public void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    select(deliveries.get(0).record()).listener.onDeliveries(deliveries, acknowledgment);
  }

  private Handler select(ConsumerRecord record) {
    for (String header : headers) {
      Route route = record.header(header).map(routes::get).orElse(null);
      if (route != null) {
        return route.handler;
      }
    }
    Object json = typeInfos.isEmpty() || record.value() == null ? null : parse(record);
    for (JsonTypeInfo typeInfo : typeInfos) {
      Object name = nameIn(json, typeInfo);
      Route route = name == null ? null : routes.get(name.toString());
      if (route != null && typeInfo.equals(route.typeInfo)) {
        return route.handler;
      }
    }
    if (fallback == null) {
      throw new MessageConversionException(
          "no @MqHandler matches %s: the type in its JSON or in the headers %s must be one of %s"
                  .formatted(record, headers, routes.keySet())
              + "; set mq.template.type-header=true in the producer, or add a default handler");
    }
    return fallback;
  }

  /** Returns the value as maps and lists, or null if it is not JSON and so has no type name. */
  private @Nullable Object parse(ConsumerRecord record) {
    try {
      return converter.fromRecord(record, Object.class);
    } catch (MessageConversionException e) {
      return null;
    }
  }

  private static @Nullable Object nameIn(@Nullable Object json, JsonTypeInfo typeInfo) {
    if (typeInfo.include() == JsonTypeInfo.As.WRAPPER_ARRAY) {
      return json instanceof List<?> pair && pair.size() == 2 ? pair.get(0) : null;
    }
    if (!(json instanceof Map<?, ?> fields)) {
      return null;
    }
    if (typeInfo.include() == JsonTypeInfo.As.WRAPPER_OBJECT) {
      return fields.size() == 1 ? fields.keySet().iterator().next() : null;
    }
    String property = typeInfo.property();
    return fields.get(property.isEmpty() ? typeInfo.use().getDefaultPropertyName() : property);
  }
}
