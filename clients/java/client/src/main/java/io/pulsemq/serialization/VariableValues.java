package io.pulsemq.serialization;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import java.lang.reflect.Field;
import java.lang.reflect.GenericArrayType;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.lang.reflect.WildcardType;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** Finds the objects that a type variable stands for, such as the body of an envelope. */
final class VariableValues {
  /** The objects already searched for each variable. An object graph can have cycles. */
  private final Map<Type, Set<Object>> visited = new HashMap<>();

  private VariableValues() {}

  /** Returns the non-null values of a class's type variable in instances of that class. */
  static List<Object> of(TypeVariable<?> variable, List<?> owners) {
    var search = new VariableValues();
    List<Object> found = new ArrayList<>();
    owners.forEach(owner -> search.inOwner(variable, owner, found::add));
    return found;
  }

  private void inOwner(TypeVariable<?> variable, Object owner, Consumer<Object> found) {
    Class<?> type = (Class<?>) variable.getGenericDeclaration();
    if (type.getName().startsWith("java.")) {
      elements(variable, owner).filter(Objects::nonNull).forEach(found);
    } else if (visited
        .computeIfAbsent(variable, key -> Collections.newSetFromMap(new IdentityHashMap<>()))
        .add(owner)) {
      for (Field field : type.getDeclaredFields()) {
        if (mentions(field.getGenericType(), variable)) {
          inValue(variable, field.getGenericType(), read(field, owner), found);
        }
      }
      inValue(variable, type.getGenericSuperclass(), owner, found);
    }
  }

  private void inValue(
      Type variable, @Nullable Type declared, @Nullable Object value, Consumer<Object> found) {
    if (value == null) {
      return;
    }
    if (variable.equals(declared)) {
      found.accept(value);
    } else if (declared instanceof WildcardType wildcard) {
      inValue(variable, wildcard.getUpperBounds()[0], value, found);
    } else if (declared instanceof GenericArrayType array) {
      for (Object element : (Object[]) value) {
        inValue(variable, array.getGenericComponentType(), element, found);
      }
    } else if (declared instanceof ParameterizedType generic) {
      TypeVariable<?>[] parameters = ((Class<?>) generic.getRawType()).getTypeParameters();
      for (int i = 0; i < parameters.length; i++) {
        Type argument = generic.getActualTypeArguments()[i];
        if (mentions(argument, variable)) {
          inOwner(parameters[i], value, inner -> inValue(variable, argument, inner, found));
        }
      }
    }
  }

  private static boolean mentions(Type type, Type variable) {
    if (type instanceof ParameterizedType generic) {
      return Stream.of(generic.getActualTypeArguments()).anyMatch(t -> mentions(t, variable));
    }
    if (type instanceof WildcardType wildcard) {
      return mentions(wildcard.getUpperBounds()[0], variable);
    }
    return type instanceof GenericArrayType array
        ? mentions(array.getGenericComponentType(), variable)
        : type.equals(variable);
  }

  private static Stream<?> elements(TypeVariable<?> variable, Object container) {
    if (container instanceof Map<?, ?> map && variable.getName().equals("V")) {
      return map.values().stream();
    }
    if (container instanceof Optional<?> optional) {
      return optional.stream();
    }
    return container instanceof Collection<?> collection ? collection.stream() : Stream.empty();
  }

  /** Returns null for a field that gets no type name, or that its module does not open. */
  private static @Nullable Object read(Field field, Object owner) {
    if (Modifier.isTransient(field.getModifiers())
        || field.isAnnotationPresent(JsonIgnore.class)
        || field.isAnnotationPresent(JsonUnwrapped.class)) {
      return null;
    }
    try {
      return field.trySetAccessible() ? field.get(owner) : null;
    } catch (IllegalAccessException e) {
      throw new IllegalStateException("cannot read " + field, e);
    }
  }
}
