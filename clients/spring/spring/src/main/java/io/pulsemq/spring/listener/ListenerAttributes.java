package io.pulsemq.spring.listener;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanExpressionContext;
import org.springframework.beans.factory.config.BeanExpressionResolver;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.context.support.SimpleThreadScope;
import org.springframework.core.convert.ConversionException;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.core.env.Environment;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.util.StringUtils;

/** Resolves the placeholders and expressions in the annotations of one listener bean. */
final class ListenerAttributes {
  private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{([^:}]+)(:.*)?}");

  private final ConfigurableBeanFactory beans;
  private final BeanExpressionContext context;

  ListenerAttributes(ConfigurableBeanFactory beans, Object listener) {
    this.beans = beans;
    var scope =
        new SimpleThreadScope() {
          @Override
          public @Nullable Object resolveContextualObject(String key) {
            return key.equals("__listener") ? listener : null;
          }
        };
    context = new BeanExpressionContext(beans, scope);
  }

  /** Returns the names in entries that can each be a comma-separated list or a YAML list. */
  List<String> names(String... entries) {
    return Stream.of(entries)
        .flatMap(entry -> resolve(expandList(entry)).stream())
        .flatMap(names -> Stream.of(StringUtils.tokenizeToStringArray(names, ",")))
        .toList();
  }

  /** A YAML list has only indexed properties, which a placeholder does not find. */
  private String expandList(String entry) {
    Matcher placeholder = PLACEHOLDER.matcher(entry);
    Environment environment = beans.getBeanProvider(Environment.class).getIfUnique();
    if (!placeholder.matches()
        || environment == null
        || environment.containsProperty(placeholder.group(1))) {
      return entry;
    }
    List<String> items = new ArrayList<>();
    while (environment.containsProperty(placeholder.group(1) + "[" + items.size() + "]")) {
      items.add("${" + placeholder.group(1) + "[" + items.size() + "]}");
    }
    return items.isEmpty() ? entry : String.join(",", items);
  }

  <T> Optional<T> attribute(String name, String text, Class<T> type) {
    return resolve(text)
        .map(
            value -> {
              if (type == Duration.class) {
                return type.cast(duration(name, value));
              }
              try {
                return DefaultConversionService.getSharedInstance()
                    .convert(value.toUpperCase(Locale.ROOT).replace('-', '_'), type);
              } catch (ConversionException e) {
                String allowed =
                    type.isEnum() ? Arrays.toString(type.getEnumConstants()) : type.getSimpleName();
                throw new IllegalArgumentException(
                    name + " is '" + value + "': expected " + allowed, e);
              }
            });
  }

  private static Duration duration(String name, String value) {
    try {
      return DurationFormatterUtils.detectAndParse(value);
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException(
          name + " is '" + value + "': expected a duration such as 30s", e);
    }
  }

  /** Lists and arrays that an expression gives are joined with commas. */
  Optional<String> resolve(String text) {
    String filled = beans.resolveEmbeddedValue(text);
    BeanExpressionResolver expressions = beans.getBeanExpressionResolver();
    Object value = expressions == null ? filled : expressions.evaluate(filled, context);
    return Optional.ofNullable(
            DefaultConversionService.getSharedInstance().convert(value, String.class))
        .filter(StringUtils::hasText);
  }
}
