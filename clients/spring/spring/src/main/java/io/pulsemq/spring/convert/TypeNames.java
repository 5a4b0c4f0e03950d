package io.pulsemq.spring.convert;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeName;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.util.StringUtils;

/** The names that identify a payload class in a type header or in JSON. */
public final class TypeNames {
  private static final ClassValue<List<String>> NAMES =
      new ClassValue<>() {
        @Override
        protected List<String> computeValue(Class<?> type) {
          return find(type);
        }
      };

  private TypeNames() {}

  /**
   * Returns the Jackson type names of a class, followed by its Java names. Producers send the first
   * one. Arrays, collections and JDK classes such as {@code String} have no names.
   */
  public static List<String> of(Class<?> type) {
    return NAMES.get(type);
  }

  private static List<String> find(Class<?> type) {
    if (type.isArray()
        || type.getPackageName().startsWith("java.")
        || Collection.class.isAssignableFrom(type)) {
      return List.of();
    }
    List<String> names = new ArrayList<>();
    MergedAnnotations.from(type, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY).stream(
            JsonSubTypes.class)
        .flatMap(subtypes -> Stream.of(subtypes.synthesize().value()))
        .filter(subtype -> subtype.value() == type)
        .forEach(
            subtype -> {
              names.add(subtype.name());
              names.addAll(List.of(subtype.names()));
            });
    JsonTypeName declared = type.getAnnotation(JsonTypeName.class);
    if (declared != null) {
      names.add(declared.value());
    }
    names.add(type.getSimpleName());
    // Jackson's default name for a nested class is Outer$Inner.
    names.add(StringUtils.unqualify(type.getName()));
    names.add(type.getName());
    return names.stream().filter(StringUtils::hasText).distinct().toList();
  }
}
