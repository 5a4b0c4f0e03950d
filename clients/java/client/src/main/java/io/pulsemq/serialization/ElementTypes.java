package io.pulsemq.serialization;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Recovers the type arguments of a collection, map or generic class that contains {@code
 * JsonTypeInfo} objects. Jackson omits their type names unless it is given those arguments, which
 * erasure has removed.
 */
final class ElementTypes {
  /** Ends the search in an object that contains itself. */
  private static final int DEPTH_MAX = 16;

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
    boolean container = value instanceof Collection || value instanceof Map;
    return container ? common(List.of(value), 0) : parameterized(List.of(value), 0);
  }

  /** Returns the type of values that have the same generic class, if an argument matters. */
  private static @Nullable Type parameterized(List<?> values, int depth) {
    Class<?> type = values.get(0).getClass();
    TypeVariable<?>[] variables = type.getTypeParameters();
    if (variables.length == 0 || !values.stream().allMatch(v -> v.getClass() == type)) {
      return null;
    }
    Type[] arguments = Arrays.copyOf(variables, variables.length, Type[].class);
    for (int i = 0; i < variables.length; i++) {
      Type found = common(VariableValues.of(variables[i], values), depth + 1);
      if (found != null) {
        arguments[i] = found;
      }
    }
    return Arrays.equals(arguments, variables) ? null : new Generic(type, arguments);
  }

  private static @Nullable Type common(List<?> values, int depth) {
    if (values.isEmpty() || depth > DEPTH_MAX) {
      return null;
    }
    // An application's own container class may have its own serializer.
    boolean standard = values.stream().allMatch(v -> v.getClass().getName().startsWith("java."));
    boolean maps = values.stream().allMatch(Map.class::isInstance);
    if (!standard || !maps && !values.stream().allMatch(Collection.class::isInstance)) {
      Type generic = parameterized(values, depth);
      if (generic != null) {
        return generic;
      }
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
                .toList(),
            depth + 1);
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
