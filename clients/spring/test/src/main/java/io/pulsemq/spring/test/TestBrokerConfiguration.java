package io.pulsemq.spring.test;

import io.pulsemq.spring.boot.MqConnectionDetails;
import io.pulsemq.spring.test.TestBrokerCustomizerFactory.Options;
import io.pulsemq.test.TestBroker;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.ImportAware;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotationMetadata;

@TestConfiguration(proxyBeanMethods = false)
class TestBrokerConfiguration implements ImportAware {
  /** Used if the annotation is on a configuration class instead of a test. */
  private MergedAnnotation<AutoConfigureTestBroker> imported = MergedAnnotation.missing();

  @Override
  public void setImportMetadata(AnnotationMetadata importer) {
    imported = importer.getAnnotations().get(AutoConfigureTestBroker.class);
  }

  @Bean
  TestBroker testBroker(ObjectProvider<Options> ofTest, Environment environment) {
    AutoConfigureTestBroker options =
        ofTest.getIfAvailable(() -> new Options(imported.synthesize())).annotation();
    TestBroker broker = TestBroker.start(options.nodes(), resolve(options.settings(), environment));
    try {
      broker.createTopics(resolve(options.topics(), environment));
      return broker;
    } catch (RuntimeException e) {
      broker.close();
      throw e;
    }
  }

  @Bean
  MqConnectionDetails testBrokerConnectionDetails(TestBroker broker) {
    return () -> List.of(broker.address().split(","));
  }

  private static String[] resolve(String[] values, Environment environment) {
    return Stream.of(values).map(environment::resolveRequiredPlaceholders).toArray(String[]::new);
  }
}
