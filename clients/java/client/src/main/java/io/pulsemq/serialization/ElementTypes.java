package io.pulsemq.serialization;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Recovers the element type of a collection or map of {@code @JsonTypeInfo} objects. Jackson omits
 * their type names unless it is given that type, which erasure has removed.
 */
final class ElementTypes {
  private ElementTypes() {}

  private record Generic(Type getRawType, Type... getActualTypeArguments)
      implements ParameterizedType {
    @Override
    public @Nullable Type getOwnerType() {
      return null;
    }
  }

  /** Returns the type to write a value as, or null if Jackson needs none. */
  static @Nullable Type of(Object value) {
    return value instanceof Collection || value instanceof Map ? common(List.of(value)) : null;
  }

  private static @Nullable Type common(List<?> values) {
    if (values.isEmpty()) {
      return null;
    }
    // An application's own container class may have its own serializer.
    boolean standard = values.stream().allMatch(v -> v.getClass().getName().startsWith("java."));
    boolean maps = values.stream().allMatch(Map.class::isInstance);
    if (!standard || !maps && !values.stream().allMatch(Collection.class::isInstance)) {
      return supertypes(values.get(0).getClass())
          .filter(type -> type.isAnnotationPresent(JsonTypeInfo.class))
          .filter(type -> values.stream().allMatch(type::isInstance))
          .findFirst()
          .orElse(null);
    }
    Type element =
        common(
            values.stream()
                .flatMap(v -> (maps ? ((Map<?, ?>) v).values() : (Collection<?>) v).stream())
                .filter(Objects::nonNull)
                .toList());
    if (element == null) {
      return null;
    }
    return maps
        ? new Generic(Map.class, Object.class, element)
        : new Generic(Collection.class, element);
  }

  private static Stream<Class<?>> supertypes(Class<?> type) {
    Stream<Class<?>> parents =
        Stream.concat(Stream.ofNullable(type.getSuperclass()), Stream.of(type.getInterfaces()));
    return Stream.concat(Stream.of(type), parents.flatMap(ElementTypes::supertypes));
  }
}
