package io.pulsemq.spring.test;

import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.boot.MqCustomizer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqRecordFilter;
import java.io.IOException;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.TypeExcludeFilter;
import org.springframework.core.type.classreading.MetadataReader;
import org.springframework.core.type.classreading.MetadataReaderFactory;
import org.springframework.core.type.filter.AssignableTypeFilter;

/** Leaves out the components that have nothing to do with messages. */
final class MqTypeExcludeFilter extends TypeExcludeFilter {
  private static final List<Class<?>> KEPT =
      List.of(
          MqMessageConverter.class,
          MqErrorHandler.class,
          MqRecordFilter.class,
          MqCustomizer.class,
          RebalanceListener.class);

  private final ExcludedDeclarations declarations;

  MqTypeExcludeFilter(ExcludedDeclarations declarations) {
    this.declarations = declarations;
  }

  @Override
  public boolean match(MetadataReader component, MetadataReaderFactory readers) throws IOException {
    if (component.getAnnotationMetadata().isAnnotated(MqListener.class.getName())) {
      return false;
    }
    for (Class<?> type : KEPT) {
      if (new AssignableTypeFilter(type).match(component, readers)) {
        return false;
      }
    }
    if (component.getAnnotationMetadata().hasAnnotatedMethods(MqListener.class.getName())) {
      return false;
    }
    declarations.consider(component, readers);
    return true;
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof MqTypeExcludeFilter;
  }

  @Override
  public int hashCode() {
    return MqTypeExcludeFilter.class.hashCode();
  }
}
