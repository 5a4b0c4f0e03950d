package io.pulsemq.slice;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.test.AutoConfigureTestBroker;
import io.pulsemq.spring.test.MqTest;
import io.pulsemq.test.SentMessage;
import io.pulsemq.test.TestBroker;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;

@MqTest(properties = {"shop.replicas=3", "shop.output=receipts"})
@AutoConfigureTestBroker(
    nodes = 3,
    topics = "${shop.output}",
    settings = "partitions.default-count=2")
class SliceTest {
  private static TestBroker broker;

  @BeforeAll
  static void rememberTheBroker(@Autowired TestBroker started) {
    broker = started;
  }

  @Test
  void hasTheApplicationsActiveDeclarations(@Autowired MqClient client) {
    assertThat(client.admin().topics())
        .contains("emails", "refunds", "refunds.dead")
        .doesNotContain("audit", "tenants", "foreign");
    assertThat(client.admin().describeTopic("emails").replicas()).isEqualTo(3);
    assertThat(client.admin().partitions("receipts")).hasSize(2);
  }

  @Test
  void retriesAFailedJob(@Autowired MqTemplate template) {
    template.send("emails", "anna").join();
    broker.awaitIdle("mailers");
    assertThat(broker.messages("receipts")).isEmpty();
    assertThat(broker.retryNow("mailers")).isEqualTo(1);
    broker.awaitIdle("mailers");
    assertThat(broker.messages("receipts")).map(SentMessage::text).containsExactly("anna");
  }

  @AutoConfigureTestBroker(topics = "imported")
  static class SharedSetup {}

  @Test
  void attributesAlsoWorkOnAConfigurationClass() {
    try (var context = new AnnotationConfigApplicationContext(SharedSetup.class)) {
      assertThat(context.getBean(TestBroker.class).messages("imported")).isEmpty();
    }
  }

  @Nested
  class Inner {
    @Test
    void sharesTheBroker(@Autowired TestBroker own) {
      assertThat(own).isSameAs(broker);
    }
  }
}
