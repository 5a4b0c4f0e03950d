package io.pulsemq.spring.test;

import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Passes a test's {@link AutoConfigureTestBroker} attributes to its context. */
final class TestBrokerCustomizerFactory implements ContextCustomizerFactory {
  @Override
  public @Nullable ContextCustomizer createContextCustomizer(
      Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
    AutoConfigureTestBroker annotation =
        TestContextAnnotationUtils.findMergedAnnotation(testClass, AutoConfigureTestBroker.class);
    return annotation == null ? null : new Options(annotation);
  }

  /** A record, so that tests share a cached context only if they ask for the same broker. */
  record Options(AutoConfigureTestBroker annotation) implements ContextCustomizer {
    @Override
    public void customizeContext(
        ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      context.getBeanFactory().registerSingleton("testBrokerOptions", this);
    }
  }
}
