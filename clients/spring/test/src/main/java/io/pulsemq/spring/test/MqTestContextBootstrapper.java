package io.pulsemq.spring.test;

import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.test.context.SpringBootTestContextBootstrapper;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Sets up the slice without the Spring Boot types that moved between versions 3 and 4. */
final class MqTestContextBootstrapper extends SpringBootTestContextBootstrapper {
  @Override
  protected String[] getProperties(Class<?> testClass) {
    MqTest test = TestContextAnnotationUtils.findMergedAnnotation(testClass, MqTest.class);
    return test == null ? new String[0] : test.properties();
  }

  @Override
  protected List<ContextCustomizerFactory> getContextCustomizerFactories() {
    List<ContextCustomizerFactory> factories =
        new ArrayList<>(super.getContextCustomizerFactories());
    factories.add((testClass, attributes) -> new FilterRegistration());
    return factories;
  }

  /** A record, because customizers are part of the context cache's key. */
  private record FilterRegistration() implements ContextCustomizer {
    @Override
    public void customizeContext(
        ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      var declarations = new ExcludedDeclarations(context);
      var beans = context.getBeanFactory();
      beans.registerSingleton("mqExcludedDeclarations", declarations);
      beans.registerSingleton("mqTypeExcludeFilter", new MqTypeExcludeFilter(declarations));
    }
  }
}
