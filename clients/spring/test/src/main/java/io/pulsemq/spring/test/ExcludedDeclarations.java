package io.pulsemq.spring.test;

import java.io.IOException;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.beans.factory.NoSuchBeanDefinitionException;
import org.springframework.beans.factory.annotation.AnnotatedBeanDefinition;
import org.springframework.beans.factory.annotation.AutowiredAnnotationBeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DependencyDescriptor;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.BeanDefinitionRegistryPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.context.TypeExcludeFilter;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotatedBeanDefinitionReader;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.ConfigurationClassPostProcessor;
import org.springframework.context.annotation.ContextAnnotationAutowireCandidateResolver;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.core.type.MethodMetadata;
import org.springframework.core.type.classreading.MetadataReader;
import org.springframework.core.type.classreading.MetadataReaderFactory;
import org.springframework.stereotype.Component;
import org.springframework.util.ClassUtils;

/**
 * Adds the topic and queue beans of the classes that the slice leaves out. Including such a class
 * would also start its other beans, such as a database. Instead, a separate bean factory reads the
 * class, and creates only the declarations and their dependencies.
 */
final class ExcludedDeclarations implements BeanDefinitionRegistryPostProcessor {
  private static final Log LOG = LogFactory.getLog(ExcludedDeclarations.class);
  private static final Set<String> TYPES =
      Set.of("io.pulsemq.admin.NewTopic", "io.pulsemq.admin.NewQueue");

  private final ConfigurableApplicationContext context;
  private final Set<Class<?>> classes = new LinkedHashSet<>();

  ExcludedDeclarations(ConfigurableApplicationContext context) {
    this.context = context;
  }

  /** Remembers a class if it has declarations, and the whole application would include it. */
  void consider(MetadataReader component, MetadataReaderFactory readers) throws IOException {
    AnnotationMetadata metadata = component.getAnnotationMetadata();
    if (!metadata.isConcrete()
        || !metadata.isAnnotated(Component.class.getName())
        || metadata.isAnnotated(SpringBootConfiguration.class.getName())
        || metadata.getAnnotatedMethods(Bean.class.getName()).stream()
            .noneMatch(ExcludedDeclarations::declares)) {
      return;
    }
    Collection<TypeExcludeFilter> filters =
        context.getBeansOfType(TypeExcludeFilter.class, false, false).values();
    for (TypeExcludeFilter filter : filters) {
      if (!(filter instanceof MqTypeExcludeFilter) && filter.match(component, readers)) {
        return; // For example, it is another test's configuration.
      }
    }
    classes.add(load(metadata.getClassName()));
  }

  @Override
  public void postProcessBeanDefinitionRegistry(BeanDefinitionRegistry registry) {
    DefaultListableBeanFactory excluded = readClasses();
    for (String name : excluded.getBeanDefinitionNames()) {
      if (excluded.getBeanDefinition(name) instanceof AnnotatedBeanDefinition original
          && declares(original.getFactoryMethodMetadata())
          && !registry.isBeanNameInUse(name)) {
        String type = original.getFactoryMethodMetadata().getReturnTypeName();
        var definition = new RootBeanDefinition(load(type));
        definition.setInstanceSupplier(() -> create(excluded, name));
        registry.registerBeanDefinition(name, definition);
      }
    }
  }

  private DefaultListableBeanFactory readClasses() {
    ConfigurableListableBeanFactory slice = context.getBeanFactory();
    var factory = new DefaultListableBeanFactory(slice);
    factory.addEmbeddedValueResolver(slice::resolveEmbeddedValue);
    factory.setBeanExpressionResolver(slice.getBeanExpressionResolver());
    factory.setConversionService(slice.getConversionService());
    factory.setAutowireCandidateResolver(new PropertiesResolver());
    var injection = new AutowiredAnnotationBeanPostProcessor();
    injection.setBeanFactory(factory);
    factory.addBeanPostProcessor(injection);

    var reader = new AnnotatedBeanDefinitionReader(factory, context.getEnvironment());
    classes.forEach(reader::register);
    var parser = new ConfigurationClassPostProcessor();
    parser.setEnvironment(context.getEnvironment());
    parser.setResourceLoader(context);
    parser.processConfigBeanDefinitions(factory);
    return factory;
  }

  private static @Nullable Object create(DefaultListableBeanFactory excluded, String name) {
    try {
      return excluded.getBean(name);
    } catch (BeanCreationException e) {
      if (!e.contains(NoSuchBeanDefinitionException.class)) {
        throw e;
      }
      LOG.warn(
          "@MqTest skips the bean '%s'; add its dependency with @Import or @MockitoBean: %s"
              .formatted(name, e.getMostSpecificCause().getMessage()));
      return null;
    }
  }

  private static boolean declares(@Nullable MethodMetadata method) {
    return method != null && TYPES.contains(method.getReturnTypeName());
  }

  private Class<?> load(String name) {
    return ClassUtils.resolveClassName(name, context.getClassLoader());
  }

  /** Binds the configuration properties that the slice leaves out, such as topic names. */
  private final class PropertiesResolver extends ContextAnnotationAutowireCandidateResolver {
    @Override
    public @Nullable Object getSuggestedValue(DependencyDescriptor dependency) {
      Class<?> type = dependency.getDependencyType();
      var properties = AnnotationUtils.findAnnotation(type, ConfigurationProperties.class);
      if (properties == null) {
        return super.getSuggestedValue(dependency);
      }
      Object bean = context.getBeanProvider(type).getIfUnique();
      Binder binder = Binder.get(context.getEnvironment());
      return bean != null ? bean : binder.bindOrCreate(properties.prefix(), type);
    }
  }
}
